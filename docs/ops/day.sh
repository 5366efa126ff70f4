#!/usr/bin/env bash
# A day of operations: install the broker, crash it under load, fire an alert, take a backup,
# lose the machine and restore the backup on another one.
#
# The directories vm and elsewhere stand for the two machines, and a shell loop stands for the
# supervisor. The script needs curl, openssl and two free ports, and uses promtool if it is
# installed. Run it in a scratch directory that holds bin/queend and a copy of docs/ops as ops:
#
#   QUEEN_BIND_ADDR=127.0.0.1 PORT=7001 OTHER_PORT=7002 bash ops/day.sh
set -eu
here=http://127.0.0.1:$PORT there=http://127.0.0.1:$OTHER_PORT
mkdir -p vm elsewhere

# Install the broker, which is a single file.
install -m 755 bin/queend vm/queend

# Require tokens from the start, and sign one for each role.
export JWT_SECRET=$(openssl rand -hex 32)
text() { openssl base64 -A | tr '+/' '-_' | tr -d =; }
token() {
  claims=$(printf '{"alg":"HS256"}' | text).$(printf '{"sub":"%s","role":"%s","exp":%d}' "$1" "$2" $(($(date +%s) + 3600)) | text)
  echo "$claims.$(printf %s "$claims" | openssl dgst -sha256 -hmac "$JWT_SECRET" -binary | text)"
}
admin=$(token operator admin) writer=$(token shop write-only) worker=$(token billing read-write) reader=$(token auditor read-only)
as() { who=$1; shift; QUEEND_TOKEN=$who vm/queend "$@"; }

# The supervisor restarts the broker, except after a clean stop or exit codes 2 and 3.
up() { for i in $(seq 300); do curl -sf "$1/health" >/dev/null && return; sleep 0.1; done; return 1; }
supervise() {
  while :; do
    code=0
    QUEEN_DATA_DIR=vm/data vm/queend 2>>vm/log & echo $! >vm/pid
    wait $! || code=$?
    case $code in 0|2|3) return $code ;; esac
    sleep 0.2
  done
}
supervise & supervisor=$!
export QUEEND_URL=$here
up $here
curl -s -o vm/refused -w 'without a token: %{http_code}\n' $here/api/v1/push -d '{"items":[]}'
as $worker queues >/dev/null && ! as $reader push orders 1 2>/dev/null && echo 'roles hold'

# A shop pushes all day and records how many of its messages were acknowledged.
load() {
  n=0
  while [ ! -e vm/closed ]; do
    if seq $((n + 1)) $((n + 50)) | as $writer push -partition p -id "day-$n" orders >/dev/null 2>&1; then
      n=$((n + 50)) && echo $n >vm/answered.new && mv vm/answered.new vm/answered
    fi
  done
}
load & shop=$!
until [ -s vm/answered ]; do sleep 0.1; done
as $worker pop -partition p -group billing -mode all -n 30 -ack orders >/dev/null
as $worker pop -partition p -group audit -mode all -n 10 orders >/dev/null

# Kill the broker. The supervisor restarts it, and the shop continues.
before=$(cat vm/answered)
kill -9 $(cat vm/pid)
until [ "$(cat vm/answered)" -gt $((before + 100)) ]; do sleep 0.1; done
echo 'up again'

# The consumers of "slow" fall behind. With its threshold lowered to a second, the alert fires.
# The metric is that of one minute, so the push and the pop must not fall into two.
while [ $(($(date +%s) % 60)) -ge 52 ]; do sleep 0.5; done
as $writer push -id late slow '{"n":1}' >/dev/null
sleep 1.2
as $worker pop -group billing -mode all -ack slow >/dev/null
curl -s -H "Authorization: Bearer $reader" $here/metrics/prometheus | grep '^queen_queue_pop_lag_milliseconds{.*queue="slow".*stat="max"' >vm/scraped
read series value <vm/scraped
sed 's/> 60000/> 1000/' ops/alerts.yml >vm/alerts.yml
cat >vm/scrape.yml <<EOF
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series: [{series: '$series', values: '${value}x20'}]
    promql_expr_test:
      - expr: count(ALERTS{alertname="QueendConsumersBehind", queue="slow", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{value: 1}]
EOF
if command -v promtool >/dev/null; then
  promtool test rules vm/scrape.yml >vm/promtool.log || { cat vm/promtool.log; exit 1; }
else
  awk '{ exit !($2 > 1000) }' vm/scraped
fi
echo 'the alert fires'

# Take a backup while the shop keeps pushing.
answered=$(cat vm/answered)
as $admin backup $here vm/backup >/dev/null
until [ "$(cat vm/answered)" -gt "$answered" ]; do sleep 0.1; done

# The machine is lost under load. Restore the backup on the other one.
cp vm/backup vm/queend elsewhere/
kill -9 $supervisor $(cat vm/pid)
touch vm/closed
wait $shop || :
elsewhere/queend restore -check elsewhere/backup >/dev/null
elsewhere/queend restore elsewhere/backup elsewhere/data >/dev/null
QUEEN_DATA_DIR=elsewhere/data PORT=$OTHER_PORT elsewhere/queend 2>>elsewhere/log & restored=$!

# Start a broker on the disk of the lost machine once more, to compare the two.
QUEEN_DATA_DIR=vm/data vm/queend 2>>vm/log & lost=$!
up $here
up $there
as $admin export -url $here 2>/dev/null >vm/all
as $admin export -url $there 2>/dev/null >elsewhere/all
orders() { grep '"kind":"message","queue":"orders"' $1; }
had=$(orders vm/all | wc -l) has=$(orders elsewhere/all | wc -l)
[ "$had" -ge "$(cat vm/answered)" ] && echo 'no acknowledged message is lost'
[ "$has" -ge "$answered" ] && echo 'the backup has every message acknowledged before it'
orders vm/all | head -n $has | cmp - <(orders elsewhere/all)
# Apart from the later orders, the queues, options, groups and cursors must be equal.
# The line count at the end of an export differs, so remove it.
rest() { grep -v '"kind":"message","queue":"orders"' $1 | sed 's/"lines":[0-9]*//'; }
cmp <(rest vm/all) <(rest elsewhere/all)
echo identical
kill $lost $restored
wait $lost $restored
