# Sourced, after retry.sh, by the scripts that need other programs.

cache=${XDG_CACHE_HOME:-$HOME/.cache}/warren-ci

# apt_get ARGUMENT… runs apt-get with fresh package lists. Concurrent steps take turns.
apt_get() (
	mkdir -p "$cache"
	exec 9>"$cache/apt.lock"
	flock 9
	[ "$(id -u)" != 0 ] || retry apt-get update -q
	DEBIAN_FRONTEND=noninteractive retry apt-get -qy --no-install-recommends "$@"
)

# need_packages PACKAGE… installs the Debian packages that are missing.
need_packages() {
	local package missing=()
	for package; do
		[ "$(dpkg-query -Wf '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing+=("$package")
	done
	[ ${#missing[@]} -gt 0 ] || return 0
	if ! command -v apt-get >/dev/null || [ "$(id -u)" != 0 ]; then
		echo "this step needs the Debian packages ${missing[*]}, or their equivalents" >&2
		exit 1
	fi
	apt_get install "${missing[@]}"
}

# unpack_package PACKAGE unpacks a Debian package in $cache/PACKAGE. This needs no root and starts no
# service.
unpack_package() {
	[ ! -d "$cache/$1" ] || return 0
	command -v apt-get >/dev/null || { echo "this step needs $1" >&2; exit 1; }
	local dir=$cache/$1.$$
	mkdir -p "$dir"
	(cd "$dir" && apt_get download "$1" && dpkg-deb --extract ./*.deb root && mv -T root "$cache/$1")
	rm -rf "$dir"
}

# unpack_npm NAME@VERSION unpacks an npm package in $cache/npm/NAME@VERSION, without its dependencies,
# which a bundle for browsers does not need.
unpack_npm() {
	[ ! -d "$cache/npm/$1" ] || return 0
	need_node
	local dir=$cache/npm/$1.$$
	mkdir -p "$dir"
	(cd "$dir" && retry npm pack --loglevel error "$1" && tar -xzf ./*.tgz && mv -T package "$cache/npm/$1")
	rm -rf "$dir"
}

# need_stomp_py makes stomp.py importable.
need_stomp_py() {
	local package=python3-stomp=8.0.0-1
	command -v python3 >/dev/null || need_packages python3
	unpack_package "$package"
	export PYTHONPATH=$cache/$package/usr/lib/python3/dist-packages STOMP_SKIP_HOSTNAME_SCAN=1
}

# need_pika makes pika importable.
need_pika() {
	command -v python3 >/dev/null || need_packages python3
	if ! python3 -c 'import pika' 2>/dev/null; then
		unpack_package python3-pika
		export PYTHONPATH=$cache/python3-pika/usr/lib/python3/dist-packages
	fi
	python3 -c 'import pika; print("pika", pika.__version__)'
}

# need_node puts Node.js 26 or later on PATH. If it is missing, micromamba installs it in the cache.
need_node() {
	PATH=$cache/node/bin:$PATH
	if command -v npm >/dev/null && printf '%s\n' v26.0.0 "$(node --version)" | sort --check=quiet --version-sort; then
		return
	fi
	command -v micromamba >/dev/null || { echo "these checks need Node.js 26 or later, with npm"; exit 1; }
	retry micromamba create -qy -p "$cache/node" -c conda-forge nodejs=26
}

# need_conda DIRECTORY PROGRAMS PACKAGE… installs packages from conda-forge in $cache/DIRECTORY, unless
# all the programs are there, and puts them on PATH.
need_conda() {
	local dir=$cache/$1 program
	PATH=$dir/bin:$PATH
	for program in $2; do
		[ ! -x "$dir/bin/$program" ] || continue
		command -v micromamba >/dev/null || { echo "this step needs micromamba, to install ${*:3}" >&2; exit 1; }
		retry micromamba create -qy -p "$dir" -c conda-forge "${@:3}"
		return
	done
}

# need_kubernetes puts Helm, kubectl, etcd and the programs of Kubernetes on PATH.
need_kubernetes() {
	need_conda kubernetes 'helm kubectl kubelet kube-apiserver etcd' kubernetes-helm=4 kubernetes-{server,client,node}=1.34 etcd
}

# need_base_image sets BASE_IMAGE to an archive of Debian's root file system. It is the base of the
# image with RabbitMQ's commands, built here so that no registry is needed.
need_base_image() {
	export BASE_IMAGE=$cache/bookworm.tar
	[ ! -e "$BASE_IMAGE" ] || return 0
	need_packages mmdebstrap debian-archive-keyring
	mkdir -p "$cache"
	retry unshare --mount mmdebstrap --quiet --variant apt --format tar bookworm "$BASE_IMAGE.$$"
	mv "$BASE_IMAGE.$$" "$BASE_IMAGE"
}
