# The life of the package and its unit under systemd, from the earlier release and back to it.
source /share/claims.sh

readonly config=/etc/tidemark/config.json keys=/etc/tidemark/keys unit=/usr/lib/systemd/system/tidemark.service

explain() { journalctl --no-pager --lines 25 --unit 'tidemark*'; }

# show PROPERTY [UNIT]
show() { systemctl show --value --property "$1" "${2:-tidemark}"; }

# logged prints the log of the unit's present run.
logged() { journalctl --output cat "_SYSTEMD_INVOCATION_ID=$(show InvocationID)"; }

has_logged() { has "$(logged)" "$1"; }
ever_logged() { has "$(journalctl --output cat --unit tidemark)" "$1"; }
ready() { curl --silent --show-error --fail --output /dev/null localhost:8080/readyz; }
has_records() { same "$(tidemark read --values | xargs)" "$1"; }
is() { same "$(show ActiveState)" "$1"; }

# append_first may be repeated after an unknown outcome.
append_first() { tidemark append --expect 0 one || has_records one; }

runs_after() { [ "$(show MainPID)" != "$1" ] && is active; }
install() { dpkg --install "/share/$1.deb" >/dev/null; }

# restart [OPTION] first resets the unit's count of starts, since the trial would exceed its limit.
restart() {
	systemctl reset-failed tidemark
	systemctl restart "$@" tidemark
}

# depends_on PROGRAM wants the program in a package that ours depends on, or that each Debian has.
depends_on() {
	local owner
	owner=$(dpkg --search "$(realpath "$1")")
	owner=${owner%%:*}
	[ "$(dpkg-query --show --showformat '${Essential}' "$owner")" = yes ] ||
		has " tidemark $(dpkg-query --show --showformat '${Depends}' tidemark) " " $owner[ ,]"
}

claim 'the earlier release installs, and starts only when asked'
install earlier
is inactive
systemctl enable --quiet --now tidemark
soon ready
tidemark append one
cp $unit /root/earlier.service

claim 'an upgrade keeps the process and the configuration'
echo '{"data": "/var/lib/tidemark", "reserve": "16MiB"}' >$config
pid=$(show MainPID)
install new
same "$(show MainPID)" "$pid"
is active
has "$(<$config)" reserve

claim 'the package depends on all that the unit and the scripts call'
programs=$(grep -oP '^Exec\w+=\K\S+' $unit)
for program in $programs /bin/sh "$(command -v getent)" "$(command -v useradd)"; do
	depends_on "$program"
done

claim 'the new program starts and reloads under a copy of the earlier unit'
cp /root/earlier.service /etc/systemd/system/tidemark.service
systemctl daemon-reload
restart
soon ready
has_records one
systemctl reload tidemark
soon has_logged SIGHUP
has_logged 'Tidemark listens'
lacks "$(logged)" 'terminal|Ctrl-C|WARN'
rm /etc/systemd/system/tidemark.service
systemctl daemon-reload

claim 'a restart returns when the server is ready'
restart
ready
has_records one

claim 'the banner suits a log'
soon has_logged 'in a browser'
lacks "$(logged)" 'terminal|Ctrl-C|WARN'

claim 'the server runs in its sandbox'
pid=$(show MainPID)
has "$(<"/proc/$pid/status")" $'Seccomp:\t2'
same "$(stat --format %U "/proc/$pid")" tidemark

claim 'it serves Kafka, and compacts'
echo two | kcat -b localhost:9092 -P -t default -m 60
has_records 'one two'
tidemark logs create latest --compact
tidemark append --log latest --key k old new
tidemark logs compact latest
same "$(tidemark read --log latest --values)" new

claim 'it returns after a kill'
kill -KILL "$pid"
soon runs_after "$pid"
has_records 'one two'

claim 'it is backed up, and stops in order'
tidemark backup /root/backup
systemctl stop tidemark
same "$(show Result) $(show ExecMainStatus)" 'success 0'

claim 'it starts on a directory that root has restored'
rm -r /var/lib/tidemark
tidemark restore /root/backup --data /var/lib/tidemark
restart
has_records 'one two'

claim 'a restart fails if the server cannot read its keys, and the log says why'
tidemark keys add $keys >/dev/null
echo "{\"data\": \"/var/lib/tidemark\", \"keys\": \"$keys\"}" >$config
refused restart
soon ever_logged 'keys: permission denied'
systemctl stop tidemark
chgrp tidemark $keys
chmod g+r $keys

claim 'a reload right after a restart takes a new key'
restart
pid=$(show MainPID)
key=$(tidemark keys add $keys | grep -oP 'Added key \K\w+')
systemctl reload tidemark
soon has_logged "reloaded the keys.*$key"
same "$(show MainPID)" "$pid"

claim 'SIGHUP right after a restart is harmless'
readonly processes=/sys/fs/cgroup/system.slice/tidemark.service/cgroup.procs # systemctl would name the process too late
restart
read -r pid <$processes
kill -HUP "$pid"
soon has_logged SIGHUP
same "$(show MainPID)" "$pid"

claim 'SIGHUP before any code of the server has run leaves it up'
systemctl stop tidemark
restart --no-block &
until read -r pid 2>/dev/null <$processes; do sleep 0.01; done
kill -HUP "$pid"
wait $!
soon is active
tidemark append three

claim 'the way back to the earlier release works'
install earlier
restart
soon ready
cmp /root/earlier.service $unit
has_records 'one two three'
install new

claim 'a purge stops the server, and keeps the data'
dpkg --purge tidemark >/dev/null
is inactive
refused ready
test -d /var/lib/tidemark/logs

claim 'three new members start one after another'
install new
for n in 1 2 3; do
	sed "s|^StateDirectory=.*|&-$n|; s|config.json|$n.json|" $unit >/etc/systemd/system/tidemark-$n.service
	cat >/etc/tidemark/$n.json <<-END
		{"name": "m$n", "data": "/var/lib/tidemark-$n", "listen": "127.0.0.1:808$n", "kafka-listen": "off",
		 "peer-listen": "127.0.0.1:707$n", "seeds": "m1=127.0.0.1:7071,m2=127.0.0.1:7072,m3=127.0.0.1:7073"}
	END
done
systemctl daemon-reload
export TIDEMARK_SERVER=localhost:8081,localhost:8082,localhost:8083
timeout 10m systemctl start tidemark-1
has "$(show StatusText tidemark-1)" 'waiting for the cluster'
timeout 10m systemctl start tidemark-2
timeout 10m systemctl start tidemark-3
soon append_first
soon has_records one

claim 'the restart of a member returns when it has all records'
for n in 1 2 3; do
	timeout 10m systemctl restart tidemark-$n
	same "$(show StatusText tidemark-$n)" ''
	same "$(curl --silent --show-error --fail localhost:808$n/v1/logs/default/records | grep -o '"value":"[a-z]*"')" '"value":"one"'
done

claim 'a stopped cluster starts one member after another'
systemctl stop tidemark-{1,2,3}
timeout 10m systemctl start tidemark-1
has "$(show StatusText tidemark-1)" 'not ready'
timeout 10m systemctl start tidemark-2
timeout 10m systemctl start tidemark-3
soon has_records one
systemctl stop tidemark-{1,2,3}
dpkg --purge tidemark >/dev/null
