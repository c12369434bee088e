# Sourced by run, to install programs that some tests need.

# debian_install installs a package. It needs root and Debian. policy-rc.d prevents the
# package from starting its own server.
debian_install() {
	local package=$1 log=$2 policy=/usr/sbin/policy-rc.d ours= status=0
	[ "$(id -u)" = 0 ] && command -v apt-get >/dev/null || return 1
	echo "--- $package: installing Debian's package (a minute, once)"
	if [ ! -e "$policy" ]; then
		printf '#!/bin/sh\nexit 101\n' >"$policy"
		chmod 755 "$policy"
		ours=1
	fi
	export DEBIAN_FRONTEND=noninteractive
	{
		timeout 2m apt-get update -q
		timeout 5m apt-get install -y -q --no-install-recommends "$package"
	} >"$log" 2>&1 </dev/null || status=1
	[ -z "$ours" ] || rm -f "$policy"
	return "$status"
}

# need_program installs a package unless its program is on the PATH.
need_program() {
	local program=$1 package=$2 log=.ci/tools/$2.log
	command -v "$program" >/dev/null && return 0
	mkdir -p .ci/tools
	debian_install "$package" "$log" && return 0
	echo "--- $program is missing and could not be installed: install the package $package (see $log)"
	return 1
}
