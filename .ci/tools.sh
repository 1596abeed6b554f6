# Sourced, after retry.sh, by the scripts that need pika or Node.js.

cache=${XDG_CACHE_HOME:-$HOME/.cache}/warren-console

# need_pika DIR makes pika importable. Unless it is installed, Debian's package is unpacked in DIR.
need_pika() {
	local dir=$1
	if ! python3 -c 'import pika' 2>/dev/null; then
		if ! command -v apt-get >/dev/null || { [ "$(id -u)" != 0 ] && ! command -v python3 >/dev/null; }; then
			echo "these tests need Python: install python3 and pika 1.2 or later"
			exit 1
		fi
		download() { (cd "$dir" && apt-get download -qq python3-pika); }
		if [ "$(id -u)" = 0 ] && ! { command -v python3 >/dev/null && download 2>/dev/null; }; then
			retry apt-get update -q
		fi
		command -v python3 >/dev/null ||
			DEBIAN_FRONTEND=noninteractive retry apt-get install -qy --no-install-recommends python3
		retry download
		dpkg-deb --extract "$dir"/python3-pika_*.deb "$dir/pika"
		export PYTHONPATH=$dir/pika/usr/lib/python3/dist-packages
	fi
	python3 -c 'import pika; print("pika", pika.__version__)'
}

# need_node puts Node.js 20.19 or later on PATH. If it is missing, micromamba installs it in the cache.
need_node() {
	PATH=$cache/node/bin:$PATH
	if command -v npm >/dev/null && printf '%s\n' v20.19.0 "$(node --version)" | sort --check=quiet --version-sort; then
		return
	fi
	command -v micromamba >/dev/null || { echo "these checks need Node.js 20.19 or later, with npm"; exit 1; }
	retry micromamba create -qy -p "$cache/node" -c conda-forge nodejs
}
