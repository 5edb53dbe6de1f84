# Reads a Caddyfile. configuration.awk explains the output.

function read_line(line, file,    word, words, lines, count, i) {
    sub(/(^|[ \t])#.*/, "", line)
    if (!(words = split(line, word, " "))) return
    if (word[1] == "}" && --depth == 0) { snippet = ""; site = 0; return }
    if (snippet != "") {
        snippets[snippet] = snippets[snippet] line "\n"
    } else if (word[1] == "import" && word[2] in snippets) {
        count = split(snippets[word[2]], lines, "\n")
        if (++imports < 1000) for (i = 1; i < count; i++) read_line(lines[i], file)
    } else if (word[1] == "import") include(word[2], folder_of(file))
    else if (depth > 0) directive(word, words, file)
    else if (word[1] ~ /^\(/) snippet = substr(word[1], 2, length(word[1]) - 2)
    else if (word[1] != "{") open_site(line)
    if (word[words] == "{") depth++
}
function open_site(line,    list, i, host, its_port) {
    if (!site) reach[site = ++sites] = "off"
    # A single site needs no braces.
    if (line !~ /[,{][ \t]*$/) depth++
    for (i = split(line, list, /[ \t,]+/); i > 0; i--) {
        if ((host = list[i]) ~ /^\{?$/) continue
        its_port = sub(/^http:\/\//, "", host) ? 80 : 443
        gsub(/^https:\/\/|\/.*/, "", host)
        if (match(host, /:[0-9]+$/)) { its_port = substr(host, RSTART + 1); host = substr(host, 1, RSTART - 1) }
        add_name(site, host)
        if (its_port + 0 == port && reach[site] != "default") reach[site] = host == "" ? "default" : "on"
    }
}
function directive(word, words, file,    i) {
    if (word[words] == "{") words--
    if (word[1] ~ /^(reverse_proxy|php_fastcgi)$/) proxy_file[site] = file
    if (word[1] ~ /^(reverse_proxy|to|root)$/ && words > 1) add_source(site, word[words])
    if (word[1] == "root") add_folder(site, word[words])
    if (word[1] == "trusted_proxies") for (i = 2; i <= words; i++) if (has_balancer(word[i])) trusts[site] = 1
    if (word[1] == "header_up" && tolower(word[2]) == "x-forwarded-proto") {
        says_http[site] = word[3] ~ /^(http|\{(http\.request\.)?scheme\})$/
    }
    if (word[1] == "env" && word[2] == "HTTPS") says_http[site] = 0
    if (word[1] == "key" && word[2] ~ /remote[._]host/) limit_file[site] = file
}
BEGIN {
    site = 0
    read_file(main)
    for (site in reach) {
        # Caddy replaces the headers of a proxy that it does not trust, and always logs its address.
        is_trusted = trusts[0] || trusts[site]
        if (site in proxy_file && (site in says_http ? says_http[site] : !is_trusted)) {
            fact("site-scheme " site " " proxy_file[site])
        }
        if (site in limit_file) fact("site-limit " site " " limit_file[site])
    }
    finish()
}
