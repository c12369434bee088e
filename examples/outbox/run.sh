#!/usr/bin/env bash
# Runs PostgreSQL and three processes of the service until Ctrl-C, and then deletes their data.
set -eu
cd "$(dirname "$0")"
dir=$(mktemp -d)
database=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$dir" "$database"' EXIT

# await PID LOG COMMAND... repeats a command until it succeeds, or fails with the log if the process ends.
await() {
	until "${@:3}"; do
		if ! kill -0 "$1" 2>/dev/null; then
			cat "$2" >&2
			exit 1
		fi
		sleep 0.2
	done
}

unset PGPORT
./postgres.sh "$database" 2>"$dir/postgres.log" &
await $! "$dir/postgres.log" grep -qs '^ready' "$database/data/postmaster.pid"
echo "Building the service. The first build takes a few minutes."
go build -o "$dir/outbox" .

for i in 1 2 3; do
	"$dir/outbox" -http "127.0.0.1:808$i" -database "host=$database user=postgres dbname=postgres" \
		-oarlock-name "outbox-$i" -oarlock-dir "$dir/$i" -oarlock-bind "127.0.0.1:740$i" \
		-oarlock-join 127.0.0.1:7401,127.0.0.1:7402 -oarlock-bootstrap 3 -oarlock-shutdown-delay 0s \
		>"$dir/$i.spans" 2>"$dir/$i.log" &
	await $! "$dir/$i.log" curl -fs --noproxy '*' -o /dev/null "127.0.0.1:808$i/ops/livez"
	echo "Process $! serves http://127.0.0.1:808$i"
done
cat <<END
Dashboard:       http://127.0.0.1:8081/ops/
Logs and spans:  $dir
Deliveries:      psql -h $database -U postgres -c 'TABLE delivered'
Press Ctrl-C to stop.
END
wait
