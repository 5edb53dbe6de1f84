# Prints "saved" and the settings of each application in dump.pm2. pm2 indents this JSON, except
# when it stops.

BEGIN { RS = "\"" }
in_string {
    text = text $0
    if (match($0, /\\+$/) && RLENGTH % 2) next
    in_string = 0
    if (depth == 1 && is_value) print key "=" text
    key = text
    next
}
{
    is_value = /^[ \n]*:[ \n]*$/
    if (depth == 1 && /^[ \n]*:/ && match($0, /true|false/)) print key "=" substr($0, RSTART, RLENGTH)
    for (rest = $0; match(rest, /[{}]/); rest = substr(rest, RSTART + 1)) {
        if (substr(rest, RSTART, 1) == "}") depth--
        else if (++depth == 1) print "saved"
    }
    in_string = 1
    text = ""
}
