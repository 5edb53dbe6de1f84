# Prints the status, size, kind of page and location of an HTTP response. The variable known is a
# pattern for the default pages of web servers.

status < 200 && /^HTTP\// { status = $2 + 0 }
in_body { body = body tolower($0) }
status >= 200 && $0 == "" { in_body = 1 }
!in_body { header[tolower($1)] = $2 }
$0 ~ known { is_default = 1 }
END {
    page = body == "" ? "signal" : "own"
    if (header["etag:"] ~ /^"/ && "last-modified:" in header && "accept-ranges:" in header) page = "file"
    says_ok = body ~ /(^|[^a-z])(ok|okay|health[a-z]*|alive|pong|up|ready|status)([^a-z]|$)/
    if (says_ok && length(body) <= 64) page = "signal"

    location = header["location:"]
    sub(/[?;#].*/, "?", location)
    sub(/\/\/[^\/]*@/, "//", location)
    print status + 0, length(body), (is_default ? "default" : page), location
}
