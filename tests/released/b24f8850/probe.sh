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
#   tcp ESTABLISHED                                            with containers, as of the last "p"
#   program PROCESSES TICKS KIB STARTED PID NAME               ticks since the last "p", uptime at its first start, busiest PID
#   exact                                                      KIB of the line before counts shared pages once
#   programs ARE_ALL_VISIBLE
#   end
#   disk BLOCK_BYTES BLOCKS FREE AVAILABLE INODES FREE_INODES PATH
#   memory-disk …                                              the same for a file system in memory
#   read-only PATH                                             this disk should be writable
#   disks                                                      these four follow later, since a disk can hang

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
    if (find("/proc/net/snmp", "Tcp:") && find("/proc/net/snmp", "Tcp:")) say("tcp " ($10 + in_containers))
    # The traffic of bridges and containers passes these devices, too.
    while (find("/proc/net/dev", "")) if ($1 ~ /^e(th|n)/) { sub(/:/, " "); received += $2; sent += $10 }
    if (received != "") say(sprintf("net %.0f %.0f", received, sent))
    for (file in opened) close(file)
    split("", opened)
}

# Each network namespace has its own counters. Any user can tell them apart by the inode of their file.
function containers(    reader, own, inode, file) {
    if (--scans_until_search <= 0) {
        scans_until_search = 15
        split("", networks)
        reader = "cd /proc && exec stat -c \"%i %n\" self/net/snmp [0-9]*/net/snmp 2>/dev/null"
        while ((reader | getline) > 0)
            if (!own) own = $1
            else if ($1 != own && (!($1 in networks) || $2 + 0 < networks[$1])) networks[$1] = $2 + 0
        close(reader)
    }
    in_containers = 0
    for (inode in networks) {
        file = "/proc/" networks[inode] "/net/snmp"
        if (find(file, "Tcp:") && find(file, "Tcp:")) in_containers += $10
        else scans_until_search = 0
        close(file)
    }
}

# Finds how much of the memory of a process is counted in others, too. The kernel reads every page for it, so much memory is read rarely.
function measure_sharing(count, kib, owner,    reader, files, pid, name, read, total) {
    split("", repeated)
    for (pid in owner) if (count[owner[pid]] > 1 && kib[owner[pid]] > 16384 && length(files) < 100000) files = files " " pid "/smaps_rollup"
    if (files == "") return
    reader = "cd /proc && exec grep -Hs -e ^Rss: -e ^Pss:" files
    while ((reader | getline) > 0) {
        name = owner[$1 + 0]
        if ($1 ~ /Pss/) repeated[name] -= $2
        else { repeated[name] += $2; read[name]++; total += $2 }
    }
    close(reader)
    for (name in read) if (read[name] * 2 > count[name]) repeated[name] /= read[name]; else delete repeated[name]
    scans_until_measure = 5 + total / 100000
}

# grep reads the files, because a process that exits meanwhile would stop mawk.
function programs(    reader, start, shift, name, id, used, now, count, ticks, kib, size, largest, owner, started, most, pid, sees_init, idle, listed) {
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
        kib[name] += size = $(24 + shift) * page / 1024
        if (size > largest[name]) largest[name] = size
        owner[$1] = name
    }
    close(reader)
    split("", before)
    for (id in now) before[id] = now[id]
    if (--scans_until_measure <= 0) measure_sharing(count, kib, owner)
    for (idle = 0; idle < 2; idle++) for (name in count) if ((ticks[name] == 0) == idle && ++listed <= 150) {
        size = (name in repeated) ? kib[name] - repeated[name] * count[name] : kib[name]
        if (size < largest[name]) size = largest[name]
        say(sprintf("program %d %.0f %.0f %.0f %s %s", count[name], ticks[name], size, started[name] / 100, pid[name], name))
        if (name in repeated) say("exact")
    }
    if (listed) say("programs " (sees_init && listed <= 150))
}

# Returns true if a read-only path was not meant to be. After an error, the kernel changes the file system, but not its mount.
function should_be_writable(path,    wanted) {
    wanted = path == "/"
    while (find("/etc/fstab", "")) if ($1 !~ /^#/ && $2 == path) wanted = $4 !~ /(^|,)ro(,|$)/
    close("/etc/fstab")
    while (find("/proc/self/mountinfo", "")) if ($5 == path && $6 ~ /^rw/) wanted = 1
    close("/proc/self/mountinfo")
    return wanted
}

function quote(path) {
    gsub(/\\040/, " ", path)
    return " \047" path "\047"
}

# Network file systems can hang, and a disk that is read-only on purpose may well be full.
function disks(    device, count, order, path, is_memory, state, i, listed, paths, broken, format) {
    while (find("/proc/mounts", "")) {
        if ($3 !~ /^(ext[234]|xfs|btrfs|tmpfs)$/ || index($2, "\047") || $3 == "tmpfs" && $2 ~ /^\/(proc|sys|run\/credentials)\//) continue
        device = $3 == "tmpfs" ? $2 : $1
        if (!(device in path)) order[++count] = device
        # A writable disk can also have mounts that are not.
        if (!(device in path) || $2 == "/" || $4 ~ /^rw/ && state[device] == "ro" && path[device] != "/") path[device] = $2
        is_memory[device] = $3 == "tmpfs"
        if ($4 ~ /(^|,)(emergency_ro|shutdown)(,|$)/) state[device] = "failed"
        else if (state[device] != "rw") state[device] = substr($4, 1, 2)
    }
    close("/proc/mounts")
    for (i = 1; i <= count; i++) {
        device = order[i]
        if (state[device] == "rw") was_writable[device, path[device]] = 1
        else if (state[device] == "failed" || (device, path[device]) in was_writable || !is_memory[device] && should_be_writable(path[device]))
            broken = broken quote(path[device])
        else continue
        if (path[device] != "/" && ++listed[is_memory[device]] < (is_memory[device] ? 32 : 16))
            paths[is_memory[device]] = paths[is_memory[device]] quote(path[device])
    }
    format = "disk %S %b %f %a %c %d %n\""
    if (paths[1] != "") paths[1] = "stat -f -c \"memory-" format paths[1] "; "
    if (broken != "") broken = "printf \"read-only %s\\n\"" broken "; "
    system("{ stat -f -c \"" format " /" paths[0] "; " paths[1] broken "echo disks; } 2>/dev/null &")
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
    if (index(request, "p")) containers()
    counters()
    if (index(request, "p")) programs()
    printf "%s", response "end\n"
    fflush()
    if (index(request, "d")) disks()
}
' 2>&1
