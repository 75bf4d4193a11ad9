# Runs next to a router, and writes what HAProxy has counted to the log, where it outlives the router.
# Reads the configuration, and then talks to the statistics socket on standard input and output. That
# connection keeps a stopping HAProxy alive until its last request is counted.
# crates/engine/src/traffic/samples.rs has the format.

function ask() { print "show info; show stat -1 2 -1; show table not_found; show cli level" }

# A stopping HAProxy empties its table.
function count(backend, place, total) {
    if (backend in key && total != last[backend, place]) {
        added[backend, place] = total > last[backend, place] ? total - last[backend, place] : total
        last[backend, place] = total
        changed[backend] = 1
    }
}

# If a replica gives no answer to a later request of a connection, HAProxy closes that without a status.
# A request that is just ending has the same effect, so a number counts once two readings have it.
function unanswered(backend, now, sure) {
    sure = now < suspected[backend] || (is_stopping && !connections) ? now : suspected[backend] + 0
    suspected[backend] = now
    if (sure > lost[backend]) lost[backend] = sure
    return lost[backend]
}

# A longer line could mix with a message of HAProxy.
function add(word) {
    if (length(line) > 3000) finish()
    line = line " " word
}

function finish() {
    if (line != "") printf "%s", sprintf("traffic-1 %.0f%s\n", ++number, line) >"/dev/stderr"
    line = ""
}

# The root of a container is on the disk of the images, and its /etc/hosts on that of volumes and logs.
# Of these, the one counts that is closer to the limit of the alert: a tenth, or 10 GiB.
function measure(command, load, memory, available, size, free, reserve, least, word) {
    command = "cat /proc/loadavg /proc/meminfo; stat -f -c \"disk %b %f %a %S $(nproc)\" / /etc/hosts"
    command | getline
    load = $1 * 100
    while ((command | getline) > 0) {
        if ($1 == "MemTotal:") memory = $2 / 1024
        if ($1 == "MemAvailable:") available = $2 / 1024
        if ($1 != "disk" || !$2) continue
        size = ($2 - $3 + $4) * $5 / 1048576
        free = $4 * $5 / 1048576
        reserve = free / (size < 102400 ? size / 10 : 10240)
        if (word != "" && reserve >= least) continue
        least = reserve
        word = sprintf("host:%.0f,%d,%d,%d,%.0f,%.0f", load, $6, memory, memory - available, size, size - free)
    }
    close(command)
    if (word != "") add(word)
}

BEGIN { print "prompt"; ask() }
NR == FNR {
    if ($1 == "backend") section = $2
    if ($1 == "description") key[section] = $2
    next
}
{ sub(/^(> )+/, "") }
$1 == "Stopping:" { is_stopping = $2 }
$1 == "CurrConns:" { connections = $2 }
/,BACKEND,/ {
    # Columns 40 to 45 have the responses by status. A TCP route has none.
    split($0, column, ",")
    name[column[28]] = column[1]
    if (column[40] == "") next
    answered = column[40] + column[41] + column[42] + column[43] + column[44] + column[45]
    # Columns 8 and 5 have all requests and the present ones.
    dropped = unanswered(column[1], column[8] - column[5] - answered)
    count(column[1], 0, answered + dropped)
    count(column[1], 1, column[43] + 0)
    count(column[1], 2, column[44] + dropped)
}
# A key is 16 times the id of a backend, plus a place in its counts.
$2 ~ /^key=/ { count(name[int(substr($2, 5) / 16)], substr($2, 5) % 16, substr($NF, index($NF, "=") + 1) + 0) }
$1 == "operator" {
    for (backend in changed) {
        word = key[backend] ":"
        for (place = 0; place < 15; place++) word = word sprintf("%.0f,", added[backend, place])
        sub(/(,0)*,$/, "", word)
        add(word)
    }
    delete changed
    delete added
    if (!is_stopping && rounds++ % 15 == 0) measure()
    finish()
    if (is_stopping && !connections) exit
    system("exec sleep 2")
    ask()
}
