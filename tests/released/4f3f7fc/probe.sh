#!/bin/sh
# Reads the counters of a Linux machine for dropscale. It writes no file, needs no root, and exits when its input closes.
#
# Each input line gets one response. "p" in the line adds programs, and "d" disks. A missing line means unknown.
#
#   uptime SECONDS
#   cpu CORES USER NICE SYSTEM IDLE IOWAIT IRQ SOFTIRQ STEAL   ticks since the boot
#   load AVERAGE
#   stalled-cpu, stalled-memory, stalled-io MICROSECONDS       since the boot
#   memory TOTAL AVAILABLE                                     KiB
#   oom KILLS                                                  since the boot
#   net RECEIVED SENT                                          bytes since the boot
#   tcp ESTABLISHED
#   program PROCESSES TICKS KIB STARTED PID NAME               ticks since the last "p", uptime at its first start, busiest PID
#   programs ARE_ALL_VISIBLE
#   end
#   disk BLOCK_BYTES BLOCKS FREE AVAILABLE INODES FREE_INODES PATH
#   disks                                                      these two follow later, since a disk can hang

export LC_ALL=C
# As root, this keeps an overloaded machine responding.
renice -n -5 -p $$ >/dev/null 2>&1
# mawk would wait for a full buffer of requests.
unbuffered=
case $(awk -W version 2>&1 </dev/null) in mawk*) unbuffered='-W interactive' ;; esac
# mawk exits if a file opens but cannot be read.
pressure=$(cat /proc/pressure/cpu >/dev/null 2>&1 && echo cpu memory io)

exec awk $unbuffered -v self=$$ -v pressure="$pressure" -v page="$(getconf PAGESIZE 2>/dev/null || echo 4096)" '
function say(line) { response = response line "\n" }

# Loads the first line that starts with this text.
function find(file, start,    line, found) {
    while (!found && (getline line < file) > 0) found = substr(line, 1, length(start)) == start
    $0 = found ? line : ""
    opened[file] = 1
    return found
}

function counters(    i, total, received, sent, file) {
    if (find("/proc/uptime", "")) say("uptime " $1)
    if (find("/proc/stat", "cpu ")) say("cpu " cores substr($0, 4))
    if (find("/proc/loadavg", "")) say("load " $1)
    for (i in resources) if (find("/proc/pressure/" resources[i], "some")) say("stalled-" resources[i] " " substr($5, 7))
    if (find("/proc/meminfo", "MemTotal:")) total = $2
    if (find("/proc/meminfo", "MemAvailable:")) say("memory " total " " $2)
    if (find("/proc/vmstat", "oom_kill ")) say("oom " $2)
    # The first of the two lines has the titles.
    if (find("/proc/net/snmp", "Tcp:") && find("/proc/net/snmp", "Tcp:")) say("tcp " $10)
    # The traffic of bridges and containers passes these devices, too.
    while (find("/proc/net/dev", "")) if ($1 ~ /^e(th|n)/) { sub(/:/, " "); received += $2; sent += $10 }
    if (received != "") say(sprintf("net %.0f %.0f", received, sent))
    for (file in opened) close(file)
}

# grep reads the files, because a process that exits meanwhile would stop mawk.
function programs(    reader, start, shift, name, id, used, now, count, ticks, pages, started, most, pid, sees_init, idle, listed) {
    reader = "cd /proc && exec grep -ahs . [0-9]*/stat"
    while ((reader | getline) > 0) {
        # Names can contain spaces, parentheses and line breaks, so the fields are counted from the end.
        if (start != "") { $0 = start $0; start = "" }
        if ((shift = NF - fields) < 0) { start = $0 "?"; continue }
        if ($(4 + shift) == self) continue
        if ($1 == 1) sees_init = 1
        # This bit of the flags marks a thread of the kernel.
        if (int($(9 + shift) / 2097152) % 2) name = "[kernel]"
        else if (!shift) name = substr($2, 2, length($2) - 2)
        else { name = substr($0, length($1) + 3); sub(/\)[^)]*$/, "", name) }
        # PIDs are reused.
        id = $1 ":" $(22 + shift)
        used = (now[id] = $(14 + shift) + $(15 + shift)) - before[id]
        if (!count[name]++ || $(22 + shift) < started[name]) started[name] = $(22 + shift) + 0
        if (count[name] == 1 || used > most[name]) { most[name] = used; pid[name] = $1 }
        ticks[name] += used
        pages[name] += $(24 + shift)
    }
    close(reader)
    split("", before)
    for (id in now) before[id] = now[id]
    for (idle = 0; idle < 2; idle++) for (name in count) if ((ticks[name] == 0) == idle && ++listed <= 150)
        say(sprintf("program %d %.0f %.0f %.0f %s %s", count[name], ticks[name], pages[name] * page / 1024, started[name] / 100, pid[name], name))
    if (listed) say("programs " (sees_init && listed <= 150))
}

# Network file systems can hang, and those that are read-only are always full.
function disks(    paths, devices, listed) {
    while (find("/proc/mounts", "/"))
        if ($3 ~ /^(ext[234]|xfs|btrfs)$/ && $4 ~ /^rw/ && !devices[$1]++ && $2 != "/" && !index($2, "\047") && ++listed < 16) {
            gsub(/\\040/, " ", $2)
            paths = paths " \047" $2 "\047"
        }
    close("/proc/mounts")
    system("{ stat -f -c \"disk %S %b %f %a %c %d %n\" /" paths "; echo disks; } 2>/dev/null &")
}

BEGIN {
    split(pressure, resources)
    for (cores = -1; find("/proc/stat", "cpu"); ) cores++
    close("/proc/stat")
    find("/proc/self/stat", "")
    fields = NF
}

{
    request = $0
    response = ""
    counters()
    if (index(request, "p")) programs()
    printf "%s", response "end\n"
    fflush()
    if (index(request, "d")) disks()
}
' 2>&1
