# What the readers of nginx, Apache and Caddy share. Each defines read_line, and gets the variables
# root (of the server's file system), main (its configuration file), port, address and
# health_path.
#
# A reader prints "site ID default|on|off", which says how a site is reached on the visitors' port,
# and then the site's facts. "site-source" numbers the folders and programs that it serves.

# Only such a path may be part of a command.
function is_safe_path(path) { return path ~ /^\/[A-Za-z0-9_.\/@+-]*$/ }

# Returns the files that a pattern names, one on each line.
function expand(pattern, folder,    command, file) {
    if (pattern !~ /^\//) pattern = folder "/" pattern
    if (pattern in expanded) return expanded[pattern]
    if (pattern ~ /[^]A-Za-z0-9_.\/*?@+[-]/) { is_incomplete = 1; return "" }
    command = "for f in " root pattern " " root pattern "/*; do [ -f \"$f\" ] && echo \"$f\"; done"
    if (pattern ~ /[*?]/) command = "for f in " root pattern "; do [ -f \"$f\" ] && echo \"$f\"; done"
    while ((command | getline file) > 0) {
        expanded[pattern] = expanded[pattern] substr(file, length(root) + 1) "\n"
    }
    close(command)
    return expanded[pattern]
}
function include(pattern, folder,    files, count, i) {
    count = split(expand(pattern, folder), files, "\n")
    for (i = 1; i < count; i++) if (!(files[i] in is_open)) read_file(files[i])
}
function read_file(file,    line, result) {
    is_open[file] = 1
    while ((result = (getline line < (root file))) > 0) {
        sub(/\r$/, "", line)
        read_line(line, file)
    }
    if (result < 0) is_incomplete = 1
    close(root file)
    delete is_open[file]
}
function folder_of(file) { sub(/\/[^\/]*$/, "", file); return file }

function fact(text) { if (!seen[text]++) facts[++fact_count] = text }
function add_name(site, name) {
    name = tolower(name)
    if (name == address || name ~ /^~([^a-z]|\\d)+$/) fact("site-gets-check " site)
    else if (name ~ /^(\*?\.)?[a-z0-9-]+(\.[a-z0-9-]+)+$/) fact("site-name " site " " name)
    else if (name ~ /[~*?{$]/) fact("site-name " site " ?")
}
function has_name(site, name) { return ("site-name " site " " tolower(name)) in seen }
# Prints where a folder really is, unless it only exists in the server's container.
function add_folder(site, folder,    command) {
    if (!is_safe_path(folder)) return
    if (!(folder in real_folder)) {
        command = "[ " root folder " -ef " folder " ] && realpath " folder
        command | getline real_folder[folder]
        close(command)
    }
    if (real_folder[folder] != "") fact("site-folder " site " " real_folder[folder])
}
function add_source(site, source) {
    sub(/^[a-z0-9]+:\/\//, "", source)
    sub(/^(localhost|127\.0\.0\.1|0\.0\.0\.0|\[::1\]):/, ":", source)
    sub(/\/$/, "", source)
    if (source !~ /^(\/|unix)/) sub(/[\/$].*/, "", source)
    # This can be any other site.
    if (source ~ /^(:80|:443|localhost|127\.0\.0\.1|)$/) { fact("site-source " site " 0"); return }
    if (!(source in number)) number[source] = ++source_count
    fact("site-source " site " " number[source])
}
function is_scheme_header(name) {
    return tolower(name) ~ /^(http_)?x.(forwarded.(proto|protocol|scheme)|(url.)?scheme)$/
}
function finish(    site, i) {
    for (site in reach) print "site", site, reach[site]
    for (i = 1; i <= fact_count; i++) print facts[i]
    exit is_incomplete
}
