# Prints a line for each unit in the output of `systemctl show`.

$1 == "Id" { id = $2 }
$1 == "UnitFileState" { state = $2 }
$1 == "FragmentPath" { origin = $2 ~ /^\/etc\// ? "own" : "package" }
$1 ~ /By$/ && $2 != "" { starters = starters " " $2 }
$0 == "" {
    print "unit", id, (state == "" ? "unknown" : state), origin starters
    starters = ""
}
