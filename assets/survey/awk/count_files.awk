# Counts files by folder and owner. A file is "apart" unless it was copied here, or arrived within
# a second of some code, as in a deployment. Reads "MODIFIED CHANGED OWNER SIZE PATH".
# Also counts the code that is newer than the time in the variable snapshot.

function near_code(time) { return (time - 1) in code || time in code || (time + 1) in code }
# PostgreSQL keeps each table in base/DATABASE/NUMBER, in pages of 8 kB. The numbers below 16384 are
# its own tables, which it also writes if nobody uses it.
function is_user_table(parent, name, size) {
    if (parent !~ /\/base\/[0-9]+$/ || name !~ /^[0-9]+(\.[0-9]+)?$/) return 0
    return name + 0 >= 16384 && size > 0 && size % 8192 == 0
}
function report(is_first,    key) {
    for (key in count) {
        if ((apart[key] > 0 || key ~ /^session|[Uu]pload/) != is_first) continue
        if (++rows <= 800) print "files", count[key], apart[key] + 0, key
        else if (is_first) is_cut = 1
    }
}
BEGIN {
    split("php py pyc rb erb js mjs cjs ts tsx jsx vue go rs java jar class dll so sh pl " \
        "html htm css scss map woff woff2 ttf yml yaml toml ini conf cfg service " \
        "mts cts svelte astro ex exs heex beam cs cshtml kt scala twig ejs hbs pug j2 " \
        "haml slim jbuilder sass less proto graphql rsc", words)
    for (i in words) is_code[words[i]] = 1
    split("log out err pid lock tmp swp cache pem crt key env init opts", words)
    for (i in words) is_noise[words[i]] = 1
}
$0 == "cut" { is_cut = 1; next }
{
    path = substr($0, index($0, "/"))
    name = parts[split(path, parts, "/")]
    dots = split(name, parts, ".")
    extension = dots > 1 ? parts[dots] : ""
    parent = substr(path, 1, length(path) - length(name) - 1)

    # A file from a machine with a wrong clock can seem newer than its arrival.
    is_newer = snapshot != "-" && $1 > snapshot && $2 > snapshot
    if (is_newer && extension in is_code && extension != "pyc" && path !~ /\/\./) changed[parent]++
    if ($1 < since) next

    if (name == "manage.py") print "django", parent
    if (extension in is_code && tolower(parent) ~ /upload|attachments|userfiles/) {
        # An empty index only hides the other files, and visitors can upload pages.
        if (name != "index.php" && extension !~ /^(html?|css)$/) programs[parent]++
    }
    if (extension in is_code) { code[$1] = code[$2] = 1; next }
    if (extension in is_noise || name ~ /^\.|[._]log([.-]|$)|-shm$/) next
    if (name ~ /^(package.*json|celerybeat-schedule.*)$/) next

    # An SQLite file consists of whole pages.
    if ($4 > 0 && (sub(/-wal$/, "", path) || $4 % 1024 == 0) && name !~ /^[0-9]+(_[a-z]+)?$/) {
        if (extension ~ /db|sqlite/ ? ++named <= 300 : ++unnamed <= 300) print "paged", path
    }

    # Folders that are named after dates or hashes count as their parent.
    if (parent != previous) {
        previous = folder = parent
        while (sub(/\/([0-9-]+|[0-9a-z][0-9a-z]?|[0-9a-f]*[0-9][0-9a-f-]*)$/, "", folder)) {}
        if (folder !~ /.\/./) folder = parent "/"
    }
    place = is_user_table(parent, name, $4) ? parent : folder
    key = (name ~ /^(sess_|sessionid|ci_session)/ ? "session " : "other ") $3 " " place
    if (!(key in count) && ++keys > 50000) { is_cut = 1; next }
    count[key]++
    if ($2 - $1 <= 2 && ((key, $1) in written || ++moments <= 100000)) written[key, $1]++
}
END {
    for (pair in written) {
        split(pair, parts, SUBSEP)
        if (!near_code(parts[2])) apart[parts[1]] += written[pair]
    }
    for (folder in programs) if (++program_rows <= 300) print "code", programs[folder], folder
    for (folder in changed) if (++changed_rows <= 300) print "changed", changed[folder], folder
    if (!is_cut && changed_rows <= 300) print "done changes"
    report(1)
    report(0)
    if (!is_cut) print "done files"
}
