#!/bin/sh
# Runs every example on a new local farm in a temporary folder, and removes both.
#
#   FARM   the farm command; default: farm. Use an absolute path or a command in PATH.
set -eu
FARM=${FARM:-farm}
export FARM
here=$(cd "$(dirname "$0")" && pwd)
dir=$(mktemp -d)
cd "$dir"

"$FARM" dev >dev.log 2>&1 &
dev=$!
worker=
stop() {
	if [ -n "$worker" ]; then kill "$worker" 2>/dev/null || :; fi
	kill "$dev" 2>/dev/null || :
	wait "$dev" 2>/dev/null || :
	rm -rf "$dir"
}
trap stop EXIT
trap 'exit 130' INT TERM

# farm dev writes this file when its nodes are ready.
tries=0
until [ -s .farm/cluster.json ]; do
	tries=$((tries + 1))
	if [ "$tries" -gt 300 ] || ! kill -0 "$dev" 2>/dev/null; then
		echo "farm dev did not start:" >&2
		cat dev.log >&2
		exit 1
	fi
	sleep 0.1
done

echo "== wordcount"
"$FARM" map --call Count --fold total:Merge --in "$here/wordcount/texts.jsonl" "$here/wordcount/wordcount.go"
echo "== pi"
"$FARM" map --call Samples --fold pi:Add --in "$here/pi/seeds.jsonl" "$here/pi/pi.go"
if "$FARM" worker list -o '{{.allows}}' | grep -q program; then
	echo "== cycles"
	"$FARM" map --call Simulate --grid rate=0.1,0.2 --grid seed=1..100 --with-inputs --out sweep.csv "$here/cycles"
	cut -d, -f1,3 sweep.csv | uniq -c
	echo "== pictures"
	"$FARM" submit --out-dir photos "$here/pictures" -- -count 20
	"$FARM" map --call Thumb --files 'photos/**/*.jpg' --out-dir thumbs "$here/pictures"
	ls thumbs/photos/album1/005.small.jpg
	echo "== kmeans"
	(cd "$here" && go build -o "$dir/kmeans" ./kmeans)
	FARM_ADDR=$("$FARM" node list -o '{{.api}}' | paste -s -d, -) ./kmeans -model "$here/kmeans/model"
	echo "== stencil"
	sh "$here/stencil/run.sh"
else
	echo "== no programs: this machine cannot confine them"
fi
echo "== namespaces"
sh "$here/namespaces/run.sh"
echo "== crawler-sim"
"$FARM" map --call Start --fold crawled:Add --in "$here/crawler-sim/start.jsonl" "$here/crawler-sim/crawler.go"
echo "== thumbnails"
(cd "$here" && go build -o "$dir/thumbnails" ./thumbnails)
FARM_ADDR=$("$FARM" node list -o '{{.api}}' | paste -s -d, -)
export FARM_ADDR
./thumbnails generate pictures
./thumbnails work 2>thumbnails.log &
worker=$!
./thumbnails make pictures small
kill "$worker"
wait "$worker"
echo "== loganalysis"
sh "$here/loganalysis/run.sh"
if "$FARM" worker list -o '{{.allows}}' | grep -q command; then
	echo "== weather"
	sh "$here/weather/run.sh"
fi
echo "== etl"
sh "$here/etl/run.sh"
echo "== heat"
sh "$here/heat/run.sh"
echo "== sort"
sh "$here/sort/run.sh"
echo "== descent"
sh "$here/descent/run.sh"
echo "== bank"
(cd "$here" && go build -o "$dir/bank" ./bank)
./bank
echo "== regression"
# This example starts its own farms, one after the other, in a folder without a farm.
(mkdir regression.farm && cd regression.farm && sh "$here/regression/run.sh")
echo "== sweep"
# This example is a separate module and contains its own farm.
(cd "$here/sweep" && go build -o "$dir/sweep" .)
./sweep -dir sweep.farm -out sweep.svg
./sweep -dir sweep.farm -out sweep.svg | head -n 1
grep -c '<path' sweep.svg
