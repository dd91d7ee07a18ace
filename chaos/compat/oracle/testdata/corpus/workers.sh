## worker-of-the-release-comes-later
# A batch queue starts the worker after the job, which has a file that the group can change.
echo one >a.txt; chmod 664 a.txt
farm run --id "later$ROUND" --detach --label "batch=$ROUND" --files a.txt -- cat {}
worker "$RELEASE" --label "batch=$ROUND"
farm job results --timeout 30s "later$ROUND"

## drain
worker farm --name "lab$ROUND" --label at=lab
farm run --label at=lab -- echo works
farm worker drain "$(farm worker list -o '{{.id}}' | grep "^lab$ROUND")"
kill "$SERVER"; wait "$SERVER"
while farm worker list -o '{{.id}}' | grep "^lab$ROUND" >/dev/null; do sleep 0.05; done
worker farm --name "lab$ROUND" --label at=lab
farm worker list -o '{{.id}} {{.state}}' | grep "^lab$ROUND" | cut -d' ' -f2

## grants
mkdir -p "$ROOT/tables" "$ROOT/reports"; echo row >"$ROOT/tables/a.txt"
worker farm --grant "read:tables=$ROOT/tables" --grant "write:reports=$ROOT/reports"
farm run --use read:tables -- cat "$ROOT/tables/a.txt"
farm run --use write:reports --shell -- "echo done >$ROOT/reports/r.txt" && cat "$ROOT/reports/r.txt"
farm run --use read:tables --shell -- "echo more >>$ROOT/tables/a.txt" # exits 0 1

## second-attempt-in-a-granted-folder
# The first attempt of input 2 gives a second attempt some seconds to truncate its file.
mkdir -p "$ROOT/reports"
for name in a b; do worker farm --name "$name$ROUND" --slots 1 --grant "write:reports=$ROOT/reports"; done
cat >report.sh <<'END'
exec >"reports/$1"
[ "$FARM_ATTEMPT" = 1 ] || exec sleep 600
echo whole
[ "$1" = 1 ] || for i in $(seq 8); do [ ! -s reports/2 ] || sleep 1; done
END
farm run --speculate --use write:reports --file report.sh --grid n=1,2 -- sh report.sh {n}
wc -l <"$ROOT/reports/2"

## slow-draw
#: no-farm
#: root
# A slow draw of a simulation must not give way to a quick one. In each round, either the node or the client is of the release.
if [ "$ROUND" = 1 ]; then node=farm client=$RELEASE; else node=$RELEASE client=farm; fi
cd "$(mktemp -d -p "$HOME")"
serve "$node" dev -n 1 --slots 1 --work-dir "$ROOT/work/node$ROUND"
export FARM_ADDR=$(sed -n 's/.* is ready at \([^ ]*\).*/\1/p' "$LOG")
elsewhere() { exec unshare -ru sh -c 'hostname elsewhere && exec farm "$@"' sh "$@"; }
worker elsewhere --slots 1
cat >draw.go <<'GO'
import ("farm"; "time")

func Draw(seconds int) int {
	if farm.Attempt() > 1 {
		return 0
	}
	time.Sleep(time.Duration(seconds) * time.Second)
	return seconds
}
GO
"$client" map --call Draw --chunk 1 --grid seconds=0,8 draw.go | tail -n 1

## program-only-on-the-host
# The worker of the host is ready some seconds after the login.
mkdir -p "$ROOT/slow" "$ROOT/host" && ln -sf /bin/echo "$ROOT/host/simulate"
cat >"$ROOT/slow/ssh" <<'END'
#!/bin/bash
while [ "$1" != -- ]; do [ "$1" = -G ] && exit; shift; done
mkdir "$ROOT/slow/login" 2>/dev/null && exec < <(sleep 12 2>&-; exec cat 2>&-)
PATH=$ROOT/host:$PATH exec sh -c "$3"
END
chmod +x "$ROOT/slow/ssh"
[ "$ROUND" = 2 ] || PATH=$ROOT/slow:$PATH farm run --ssh lab1 -- simulate done || echo failed

## open-node
#: no-farm
serve farm node --open --data data --listen 127.0.0.1:0 --raft 127.0.0.1:0 --http off --label zone=west
export FARM_ADDR=$(sed -n 's/^ready .*api=\([^ ]*\).*/\1/p' "$LOG")
farm exec c 'n++; n' 2>/dev/null || farm exec c 'n := 1; n'
farm submit --label zone=west -c '"west"'
kill "$SERVER"; wait "$SERVER"
farm verify data >/dev/null

## member-of-a-group
#: no-farm
#: root
# A member of a project's group keeps farm in her scratch folder. Her commands write there, into her home, and beside .farm.
member() { setpriv --reuid 60001 --regid 60001 --groups 60002 "$ROOT/scratch/me/farm" "$@"; }
mkdir -p "$ROOT/scratch/me" "$HOME/project/scripts" && cp "$(command -v farm)" "$ROOT/scratch/me" && cd "$HOME/project"
chown -R 60001:60001 "$ROOT/scratch" "$ROOT/work" "$TMPDIR" "$HOME"
serve setpriv --reuid 60001 --regid 60001 --groups 60002 "$ROOT/scratch/me/farm" dev -n 1 --work-dir "$ROOT/work"
member run -- touch "$ROOT/scratch/me/result$ROUND" # exits 0 1
member run -- touch "$HOME/result$ROUND" # exits 0 1
member run -- touch "$HOME/project/result$ROUND" # exits 0 1
member run -- touch "$HOME/project/scripts/result$ROUND"
ls "$HOME/project/scripts"
