# Prints the SQLite databases among the files whose first bytes `head -v` has printed.

/^==> .* <==$/ { path = substr($0, 5, length($0) - 8) }
$0 == "SQLite format 3" { print "sqlite", path }
