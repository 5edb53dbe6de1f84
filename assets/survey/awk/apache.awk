# Reads the configuration of Apache. configuration.awk explains the output.

function read_line(line, file,    word, words, name, i) {
    gsub(/[">]/, "", line)
    words = split(line, word, " ")
    name = tolower(word[1])
    if (name == "serverroot") folder = word[2]
    else if (name ~ /^include(optional)?$/) include(word[2], folder)
    else if (name == "loadmodule") module[word[2]] = file
    else if (name == "<virtualhost") {
        reach[site = ++sites] = "off"
        if (line !~ "[ \t](\\*|_default_|0\\.0\\.0\\.0)(:(\\*|" port "))?([ \t]|$)") return
        reach[site] = has_default++ ? "on" : "default"
    } else if (name == "</virtualhost") site = 0
    else if (name ~ /^server(name|alias)$/ && site) {
        for (i = 2; i <= words; i++) { gsub(/^https?:\/\/|:[0-9]+$/, "", word[i]); add_name(site, word[i]) }
    } else if (name == "documentroot") documents[site] = word[2]
    else if (name ~ /^(proxypass(match)?|wsgiscriptalias)$/ && word[words] != "!") {
        targets[site] = targets[site] " " word[word[2] ~ /:\/\// ? 2 : 3]
        if (word[2] == "/") proxies_all[site] = 1
    } else if (name == "requestheader" && tolower(word[2] " " word[3]) == "set x-forwarded-proto") {
        # A fifth word is a condition.
        says_http[site] = word[4] ~ /^(http|expr=%\{REQUEST_SCHEME\})$/ && words == 4 ? file : ""
    } else if (name ~ /^remoteip(header|proxyprotocol)$/) reads_header[site] = 1
    else if (name ~ /^(remoteip(internal|trusted)proxy(list)?|doswhitelist)$/) {
        if (name != "doswhitelist") has_proxies[site] = 1
        for (i = 2; i <= words; i++) if (has_balancer(word[i]) || name ~ /proxylist/) {
            if (name == "doswhitelist") is_spared = 1
            else trusts[site] = 1
        }
    }
}
BEGIN {
    site = 0
    folder = folder_of(main)
    read_file(main)
    if (!has_default) reach[0] = "default"
    for (site in reach) {
        for (i = split(targets[0] " " targets[site], list, " "); i > 0; i--) add_source(site, list[i])
        if (site in documents && !(site in proxies_all)) add_source(site, documents[site])
        file = site in says_http ? says_http[site] : says_http[0]
        if (file != "" && "headers_module" in module) fact("site-scheme " site " " file)

        is_trusted = trusts[0] || trusts[site] || !has_proxies[0] && !has_proxies[site]
        if ("remoteip_module" in module && (reads_header[0] || reads_header[site]) && is_trusted) {
            fact("site-sees-visitors " site)
        } else if ("evasive20_module" in module && !is_spared) {
            fact("site-limit " site " " module["evasive20_module"])
        }
    }
    finish()
}
