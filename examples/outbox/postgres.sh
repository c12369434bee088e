#!/usr/bin/env bash
# postgres.sh DIR runs a throwaway PostgreSQL server, with its data and its socket in DIR. The server
# opens no port, and gets any further arguments. The exit code is 127 if PostgreSQL is not installed.
set -eu
dir=$1
for bin in /usr/lib/postgresql/*/bin; do PATH=$bin:$PATH; done # Debian keeps the server there.
if ! command -v initdb >/dev/null; then
	echo "install PostgreSQL, and put its initdb on the PATH" >&2
	exit 127
fi
as_owner=(env)
if [ "$(id -u)" = 0 ]; then # The server refuses to run as root.
	chown nobody "$dir"
	as_owner=(setpriv --reuid nobody --regid "$(id -g nobody)" --clear-groups --pdeathsig keep)
fi
cd "$dir"
[ -d data ] || "${as_owner[@]}" initdb -D data -U postgres -A trust -E UTF8 --locale=C --no-sync >&2
exec "${as_owner[@]}" postgres -D data -c listen_addresses= -c unix_socket_directories="$dir" -c fsync=off "${@:2}"
