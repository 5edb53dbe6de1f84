# Prints a label of our own for the programs that only their command line identifies.
# Reads each word of /proc/PID/cmdline as "FILE:WORD".

function label(name, pattern) { if (words[pid] ~ pattern) print "label", pid, name }
{ split($0, path, "/"); sub(/^[^:]*:/, ""); words[path[3]] = words[path[3]] $0 " " }
END {
    for (pid in words) {
        # These only mention a program, as this one does.
        if (words[pid] ~ /^([^ ]*\/)?(awk|grep|tail|less|vim?|nano|journalctl) /) continue
        label("celery-beat", "celery.* (beat|-B|--beat)[] ]")
        label("schedule:work", "artisan schedule:work")
        label("airflow-scheduler", "airflow scheduler")
        label("apscheduler", " runapscheduler")
        label("clockwork", "bin/clockwork")
        label("queue:work", "artisan (queue:work|horizon)")
        label("sidekiq", "^sidekiq ")
        label("elasticsearch", "org.(elastic|open)search.bootstrap")
        label("rabbitmq", "beam.*rabbit")
        label("couchdb", "beam.*couchdb")
        label("editor", "(vscode|cursor)-server/|/JetBrains/")
    }
}
