# Reads the configuration of Apache. configuration.awk explains the output.

function read_line(line, file,    word, words, name, i) {
    gsub(/[">]/, "", line)
    words = split(line, word, " ")
    name = tolower(word[1])
    if (is_in_htaccess) read_rules(name, word, words, file)
    else if (name == "serverroot") folder = word[2]
    else if (name ~ /^include(optional)?$/) include(word[2], folder)
    else if (name == "loadmodule") module[word[2]] = file
    else if (name == "<virtualhost") {
        reach[site = ++sites] = "off"
        read_section(name, word, words)
        if (line !~ "[ \t](\\*|_default_|0\\.0\\.0\\.0)(:(\\*|" port "))?([ \t]|$)") return
        reach[site] = has_default++ ? "on" : "default"
    } else if (name == "</virtualhost") site = section = 0
    else if (name ~ /^server(name|alias)$/ && site) {
        if (word[2] ~ /^https:|:443$/) has_https_name[site] = 1
        for (i = 2; i <= words; i++) { gsub(/^https?:\/\/|:[0-9]+$/, "", word[i]); add_name(site, word[i]) }
    } else if (name == "documentroot") {
        sub(/\/$/, "", word[2])
        documents[site] = word[2]
    } else if (name ~ /^(proxypass(match)?|wsgiscriptalias)$/ && word[words] != "!") {
        targets[site] = targets[site] " " word[word[2] ~ /:\/\// ? 2 : 3]
        if (word[2] == "/") proxies_all[site] = 1
    } else if (name == "requestheader" && tolower(word[2] " " word[3]) == "set x-forwarded-proto") {
        # A fifth word is a condition.
        says_http[site] = word[4] ~ /^(http|expr=%\{REQUEST_SCHEME\})$/ && words == 4 ? file : ""
    } else if (name == "remoteipheader") address_header[site] = tolower(word[2])
    else if (name == "remoteipproxyprotocol" && tolower(word[2]) == "on") address_header[site] = "proxy_protocol"
    else if (name ~ /^(remoteip(internal|trusted)proxy(list)?|doswhitelist)$/) {
        if (name != "doswhitelist") has_proxies[site] = 1
        for (i = 2; i <= words; i++) if (has_balancer(word[i]) || name ~ /proxylist/) {
            if (name == "doswhitelist") is_spared = 1
            else trusts[site] = 1
        }
    } else read_rules(name, word, words, file)
}
function read_rules(name, word, words, file) {
    read_section(name, word, words)
    read_access(name, word, words, file)
    if ("rewrite_module" in module) read_rewrite(name, word, file)
}
function report_visitors(site,    is_trusted, header) {
    # The settings of a virtual host replace those of the server.
    is_trusted = has_proxies[site] ? trusts[site] : trusts[0] || !has_proxies[0]
    if (is_trusted && "remoteip_module" in module) header = address_header[site in address_header ? site : 0]
    if (!is_from_balancer(header)) report_access(site)

    if (header != "") fact("site-sees-visitors " site)
    else if ("evasive20_module" in module && !is_spared) fact("site-limit " site " " module["evasive20_module"])
}
BEGIN {
    site = section = 0
    folder = folder_of(main)
    read_file(main)
    if (!has_default) reach[0] = "default"
    for (site in reach) {
        site += 0
        for (i = split(targets[0] " " targets[site], list, " "); i > 0; i--) add_source(site, list[i])
        if (site in documents && !(site in proxies_all)) {
            add_source(site, documents[site])
            add_folder(site, documents[site])
            if (may_have_htaccess) read_htaccess_files()
        }
        file = site in says_http ? says_http[site] : says_http[0]
        if (file != "" && "headers_module" in module) fact("site-scheme " site " " file)

        report_redirects(site)
        report_visitors(site)
    }
    finish()
}
