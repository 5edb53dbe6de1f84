# Follows which part of a site a line of Apache is for. A section is a virtual host, a block such as
# <Directory> or <Location>, or a .htaccess file. Section 0 is the whole server.

function open_section(path) {
    outer[++sections] = section
    section = sections
    section_site[section] = site
    section_path[section] = path
}

function read_section(name, word, words,    path) {
    if (name ~ /^<(virtualhost|directory|location|files|proxy|limit|if$|else)/) {
        path = name == "<virtualhost" ? "/" : word[words]
        if (path ~ /.\/$/) sub(/\/$/, "", path)
        open_section(path)
    } else if (name ~ /^<\/(virtualhost|directory|location|files|proxy|limit|if$|else)/) section = outer[section] + 0
    else if (name == "allowoverride") {
        reads_htaccess[site, section_path[section]] = tolower(word[2]) != "none"
        if (tolower(word[2]) != "none") may_have_htaccess = 1
    }
}

# A folder in the server's own configuration may hold the documents of another site.
function applies_to(at, site,    other) {
    if (section_site[at]) return section_site[at] == site
    if (is_within(section_path[at], folder_of_site(site))) return 1
    if (is_within(folder_of_site(site), section_path[at])) return 1
    for (other in documents) if (is_within(section_path[at], documents[other])) return 0
    return 1
}

function folder_of_site(site) { return site in documents ? documents[site] : "-" }
function is_within(path, folder) { return index(path "/", folder "/") == 1 }

# Returns "/" if a section covers the whole site.
function path_in(at, site) {
    if (at == 0 || section_path[at] ~ /^[*\/]$/ || is_within(folder_of_site(site), section_path[at])) return "/"
    return section_path[at]
}

function obeys_htaccess(site, folder) {
    for (; folder ~ /^\//; folder = folder_of(folder)) {
        if ((site, folder) in reads_htaccess) return reads_htaccess[site, folder]
        if ((0, folder) in reads_htaccess) return reads_htaccess[0, folder]
    }
    return (site, "/") in reads_htaccess ? reads_htaccess[site, "/"] : (0, "/") in reads_htaccess && reads_htaccess[0, "/"]
}

# Returns the .htaccess files up to three folders below the documents, one on each line.
function find_htaccess(folder,    command, file) {
    if (folder in htaccess) return htaccess[folder]
    if (!is_safe_path(folder)) { is_incomplete = 1; return "" }
    command = "timeout 4 find -H " root folder " -xdev -maxdepth 4 \\( -name node_modules -o -name vendor" \
        " -o -name .git -o -name '*[[:cntrl:]]*' \\) -prune -o -name .htaccess -type f -print; [ $? -le 1 ] || echo cut"
    while ((command | getline file) > 0) {
        if (file == "cut") is_incomplete = 1
        else htaccess[folder] = htaccess[folder] substr(file, length(root) + 1) "\n"
    }
    close(command)
    return htaccess[folder]
}

function read_htaccess_files(    files, count, i) {
    is_in_htaccess = 1
    count = split(find_htaccess(documents[site]), files, "\n")
    for (i = 1; i < count; i++) {
        if (!obeys_htaccess(site, folder_of(files[i]))) continue
        open_section(folder_of(files[i]))
        read_file(files[i])
    }
}
