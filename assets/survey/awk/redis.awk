# Prints how many keys a Redis server saves, from its answers to INFO and CONFIG GET save.

/^aof_enabled:1/ || previous == "save" && $0 != "" { saves = 1 }
/^maxmemory_policy:allkeys/ { is_cache = 1 }
/^db[0-9]+:keys=/ { keys += $2 }
$0 == "save" { has_answered = 1 }
{ previous = $0 }
END {
    if (!has_answered) exit 1
    print "saved-keys", pid, (saves && !is_cache ? keys + 0 : 0)
}
