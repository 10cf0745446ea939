# Builds the Dockerfile with Docker, and follows "Compose" in docs/cluster/deploy.md.
#
# A real compiler would take hours here. So the base image is a stand-in, whose "go build" copies the program
# that the host has built. ../test.sh runs the Dockerfile's commands with the real one.
source /share/claims.sh
use_programs

explain() { docker compose logs --tail 15; }

import_stand_in() {
	local base tools libraries
	base=$(mktemp -d)
	chmod 755 "$base"
	tools=(/bin/{sh,bash,mkdir,cp,cat,sed,tr,sort,awk,find,grep,dirname})
	mapfile -t libraries < <(ldd "${tools[@]}" | grep -oP '\s\K/\S+' | sort -u)
	cp --dereference --parents -t "$base" "${tools[@]}" "${libraries[@]}" /etc/ssl/certs/ca-certificates.crt
	mkdir "$base"/{go,tmp}
	echo 'a stand-in' >"$base/go/LICENSE"
	cp "$(command -v tidemark)" "$base/go"
	cat >"$base/bin/go" <<-'END'
		#!/bin/sh -e
		case "$1 $2" in
		build*)
			while [ "$1" != -o ]; do shift; done
			mkdir -p "${2%/*}"
			cp /go/tidemark "$2"
			;;
		'env GOROOT') echo /go ;;
		env*) echo stand-in ;;
		esac
	END
	chmod +x "$base/bin/go"
	tar -C "$base" -c . | docker import - "$(grep -oP '^FROM \K\S+(?= AS build)' ../Dockerfile)" >/dev/null
}

# A repeated command may append its record twice.
has_records() { same "$(tidemark read --values "${@:2}" | uniq | xargs)" "$1"; }

produce() {
	echo "$1" | kcat -b localhost:9092 -P -t default -m 60 -X security.protocol=SASL_SSL -X "ssl.ca.location=$TIDEMARK_CA" \
		-X sasl.mechanism=PLAIN -X sasl.username=admin -X "sasl.password=$(<"$TIDEMARK_TOKEN_FILE")"
}

# ask PORT PATH calls one member, and follows no redirect.
ask() { curl --silent --show-error --fail --cacert "$TIDEMARK_CA" --oauth2-bearer "$(<"$TIDEMARK_TOKEN_FILE")" "https://localhost:$1$2"; }

member_has() { has "$(ask "$1" /v1/logs/default/records)" "$2"; }

claim 'Docker builds the image'
cp -r /share/source /root
cd /root/source/service/deploy/compose
systemctl start docker
import_stand_in
docker compose --progress quiet build a

claim 'three members start with TLS and tokens, and each becomes ready'
tidemark certs dev --members a,b,c >/dev/null
tidemark token admin --tokens tidemark-certs/tokens >tidemark-certs/admin.token
(cd tidemark-certs && chmod 700 . && mkdir members && mv server* peer-* tokens members && chmod -R a+rX members)
docker compose --progress quiet up -d
export TIDEMARK_SERVER=localhost:8080,localhost:8081,localhost:8082
export TIDEMARK_CA=tidemark-certs/ca.pem TIDEMARK_TOKEN_FILE=tidemark-certs/admin.token
for port in 8080 8081 8082; do
	soon ask $port /readyz
done

claim 'they take records from the command and from a Kafka client'
soon tidemark append hello
soon produce kafka
soon has_records 'hello kafka'

claim 'a new token works without a restart'
tidemark token second --tokens tidemark-certs/members/tokens >tidemark-certs/second.token
soon tidemark append token --token-file tidemark-certs/second.token

claim 'all containers are replaced, and the founder gets its records back after it has lost its volume'
docker compose --progress quiet down
docker volume rm tidemark_a-data >/dev/null
docker compose --progress quiet up -d
soon ask 8080 /readyz
soon member_has 8080 'hello.*kafka.*token'
soon tidemark append more
soon has_records 'hello kafka token more'

claim 'the members stop in order'
docker compose --progress quiet stop
same "$(docker compose ps --all --format '{{.ExitCode}}' | xargs)" '0 0 0'
docker compose --progress quiet down --volumes
