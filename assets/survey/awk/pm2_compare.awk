# Prints the applications of a user that pm2 only runs, or has only saved. In the input, each
# application is "running" or "saved", followed by its settings as NAME=VALUE.

function program(app) { return value[app, "pm_exec_path"] " " value[app, "pm_cwd"] }
function has_match(app, side,    other) {
    for (other in list) {
        if (list[other] != side || program(other) != program(app)) continue
        # The second case is an application that was renamed.
        if (value[other, "name"] == value[app, "name"]) return 1
        if (!((list[app], value[other, "name"]) in named)) return 1
    }
}
# The name of a command is its whole line.
function report(keyword, app) {
    split(value[app, "name"], words, " ")
    print keyword, user, words[1]
}
$0 == "running" || $0 == "saved" { list[++count] = $0; next }
!((count, $1) in value) { value[count, $1] = substr($0, length($1) + 2) }
END {
    for (app = 1; app <= count; app++) {
        is_module = value[app, "pmx_module"] == "true"
        is_stopped = list[app] == "saved" && value[app, "status"] ~ /^(stopped|errored)$/
        is_job = value[app, "autorestart"] == "false"
        if (is_module || is_stopped || is_job || value[app, "pm_exec_path"] == "") delete list[app]
        else named[list[app], value[app, "name"]] = 1
    }
    for (app in list) {
        if (list[app] == "running" && !has_match(app, "saved")) report("pm2-unsaved", app)
        if (list[app] == "saved" && !has_match(app, "running")) report("pm2-stale", app)
    }
}
