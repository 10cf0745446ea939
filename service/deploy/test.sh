#!/usr/bin/env bash
# Tests the files in this directory without a container engine:
#
#	service/deploy/test.sh [arguments of go test]
#
# It needs Linux and root.
# It installs helm, docker-compose, etcd and Kubernetes with micromamba, into the user's cache. It runs
# kube-linter only if that is in the PATH, since it takes minutes to compile. If anything else is missing, it
# says NOT TESTED. With CI=true it then fails.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

missing() {
	echo "NOT TESTED: service/deploy: $1" >&2
	[ "${CI:-}" != true ] || exit 1
}
have() { command -v "$1" >/dev/null; }
have_tools() { hash helm docker-compose etcd kubectl kube-apiserver kube-controller-manager 2>/dev/null; }

tools=${XDG_CACHE_HOME:-$HOME/.cache}/tidemark-helm-4.2.0-compose-5.5.1-kubernetes-1.34.3
PATH=$tools/bin:$PATH # the tests need Helm 4
if ! have_tools && have micromamba; then
	micromamba create --quiet --yes --prefix "$tools" --override-channels --channel conda-forge \
		kubernetes-helm=4.2.0 docker-compose=5.5.1 kubernetes-{server,client}=1.34.3 etcd
fi
image=$(mktemp -d)
trap 'rm -rf "$image"' EXIT

echo '== the build commands of the Dockerfile'
(cd ../.. && sh -ec "$(sed -n "/^RUN /{s/^RUN //; s|/out|$image|g; p;}" service/deploy/Dockerfile)")
if ! have ldd; then
	missing 'without ldd, that the program is static'
elif ldd "$image/usr/local/bin/tidemark" 2>/dev/null; then
	echo 'the program needs these libraries, and the image has none' >&2
	exit 1
fi

echo '== the licences in the image'
cmp ../../LICENSE "$image/usr/share/doc/tidemark/copyright"
linked=$(go version -m "$image/usr/local/bin/tidemark" | awk 'NR == 1 { print "Go", $2 } $1 == "dep" && $2 !~ /\/tidemark(\/|$)/ { print $2, $3 }')
while read -r dependency; do
	if ! grep -qxF "$dependency" "$image/usr/share/doc/tidemark/THIRD-PARTY-NOTICES"; then
		echo "the image lacks the licence of $dependency" >&2
		exit 1
	fi
done <<<"$linked"

echo '== the unit'
if have systemd-analyze; then
	sed "s|=/usr/bin/|=$image/usr/local/bin/|" systemd/tidemark.service >"$image/tidemark.service"
	# It reports a misspelled setting, but exits with 0.
	warnings=$(systemd-analyze verify "$image/tidemark.service" 2>&1) && [[ $warnings != *tidemark.service* ]] || { echo "$warnings" >&2 && exit 1; }
	systemd-analyze security --offline=true --threshold=20 systemd/tidemark.service | tail -n 1
else
	missing 'without systemd-analyze, the unit'
fi

echo '== the chart'
have_tools || { missing 'without helm, docker-compose, etcd and Kubernetes, the chart and the Compose file' && exit; }
helm lint --strict --quiet chart --values testdata/values.yaml
if have kube-linter; then
	helm template tidemark chart --values testdata/values.yaml | kube-linter lint -
else
	echo 'NOT TESTED: service/deploy: there is no kube-linter' >&2
fi

echo '== the chart, the Compose file and the unit, as processes and on Kubernetes'
isolated='unshare --net --mount-proc --pid --kill-child'
have ip && $isolated true || { missing 'without root and iproute2, the processes' && exit; }
DEPLOY_IMAGE=$image go test -count=1 -timeout 25m -exec "$isolated" . "$@"
