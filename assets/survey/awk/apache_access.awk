# Finds the sections of Apache that admit or refuse visitors by their address.

function read_access(name, word, words, file,    second) {
    second = tolower(word[2])
    if (name == "<requireall") needs_all++
    else if (name == "</requireall") needs_all--
    else if (name == "<requirenone") needs_none++
    else if (name == "</requirenone") needs_none--
    else if (name ~ /^(allow|deny)$/ && second == "from") add_ranges(name, word, 3, words, file)
    else if (name != "require") return
    else if (second ~ /^(ip|host)$/) add_ranges(needs_none ? "deny" : "allow", word, 3, words, file)
    else if (second == "not" && tolower(word[3]) ~ /^(ip|host)$/) add_ranges("deny", word, 4, words, file)
    else if (second == "all" && tolower(word[3]) == "granted" && !needs_all) allowed[section] = allowed[section] " allow:all"
}

function add_ranges(verdict, word, first, last, file,    i, kind) {
    for (i = first; i <= last && word[i] !~ /^(env=|#)/; i++) {
        kind = kind_of_range(tolower(word[i]))
        if (kind ~ /public|vpc/) rules_file[section] = file
        if (verdict == "allow") allowed[section] = allowed[section] " allow:" kind
        # "Deny from all" leaves room for the exceptions that "Allow" makes.
        else if (kind != "all") denied[section] = denied[section] " deny:" kind
    }
}

function report_access(site,    at) {
    for (at in rules_file) {
        if (!applies_to(at, site)) continue
        report_rules(site, denied[at] allowed[at], allowed[at] == "" ? "allow" : "deny", path_in(at, site), rules_file[at])
    }
    for (at in address_test_file) if (applies_to(at, site)) report_address_test(site, address_test_file[at])
}
