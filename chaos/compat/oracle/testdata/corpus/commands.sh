## placeholders
printf 'in/a.tar.gz\nb c.txt\n' | farm run -- echo {} {.} {/} {//} {/.} {#} {1}
printf 'a\nb\n' | farm run --tag -- printf '%s\n' {} '{{x}}'
printf 'name,n\nann,01\nbob,1e3\n' >people.csv
farm run --in people.csv -- echo {name} {n}
farm run --in people.csv --header none -- echo {2}
farm run --grid x=0..1..0.5 --grid c=a,b -- echo {x}{c}
echo 'a b' | farm run --shell -- 'echo {} | awk "{print \$2}"'
echo in/a.tar.gz | farm run -- echo {} {..} {/..}
farm run --grid name=ann --env name=bob --shell -- 'echo {name} ${name}' # exits 0 2
farm run --preview --in people.csv -- echo {name} "it's"

## outputs
seq 2 | farm run --json -- echo {}
seq 2 | farm run --with-inputs -- echo {}
seq 2 | farm run -- printf {}
farm run -- printf 'a\0b\377' | od -An -tx1
seq 2 | farm run --out all.txt -- echo {}
seq 2 | farm run --out plain.gz -- echo {}
echo a | farm run --out packed.gz --shell -- 'echo {} | gzip'
printf '=1+1\n-2\n' | farm run --with-inputs --out cells.csv -- echo {}
printf '=1+1\n-2\n' | farm run --raw-csv --out raw.tsv -- echo {}
farm run --shell -- 'echo out; echo message >&2'

## failures
farm run -- false # exits 1
farm run -- no-such-program # exits 1
farm run --timeout 1s -- sleep 600 # exits 1
seq 3 | farm run --max-failures -1 --shell -- 'test {} != 2 && echo {}' # exits 1
seq 3 | farm run --max-failures 1 --with-inputs --out some.csv --shell -- 'test {} != 2 && echo {}' # exits 1
farm run --no-such-flag -- true # exits 2
farm run --files 'none/*' -- true # exits 1 2

## environment
farm run --env A=1 -- printenv A
farm run --shell -- 'ls -A; umask; cat'
farm run --shell -- 'touch "$TMPDIR/a" "$HOME/b"; ls "$TMPDIR"'
MODE=fast farm run --shell -- 'echo "${MODE-unset}"'
PYTHONPATH=/opt/modules worker farm --label with=path
farm run --label with=path --shell -- 'echo "${PYTHONPATH-unset}"'

## out-dir
mkdir -p in/deep
echo one >in/a.txt; echo two >in/deep/b.txt
farm run --files 'in/**/*.txt' --out-dir out -- gzip -k {}
echo "round $ROUND" >in/a.txt
farm run --files in/a.txt --out-dir changed --shell -- 'echo more >>{}'
farm run --out-dir modes --shell -- 'touch plain secret tool locked; chmod 600 secret; chmod 755 tool; chmod 444 locked'
farm run --out-dir folders --shell -- 'mkdir -p empty full; touch full/file'
seq 2 | farm run --out-dir same --shell -- 'echo equal >result.txt' # exits 0 1
mkdir -p target linked; ln -sfn ../target linked/sub
farm run --out-dir linked --shell -- 'mkdir -p sub; echo new >sub/file' # exits 0 1
farm run --out-dir reserved --shell -- 'mkdir farm-failed; echo own >farm-failed/list' # exits 0 4
farm run --id kept --detach --keep-files --files 'in/*.txt' -- cp {} {}.copy
farm job results --out-dir later kept
ls out/in

## tool-creates-its-folder
# The tool refuses a folder that exists, so each run needs an empty one, whatever the last job has left in --out-dir.
cat >tool <<'SH'
#!/bin/sh
mkdir "$2" && echo "$ROUND" >"$2/$3.txt" && echo "wrote $3"
SH
chmod +x tool
seq 2 | farm run --env ROUND="$ROUND" --out-dir out -- ./tool -o result {}

## sent-files
mkdir -p tree/.git tree/sub venv/bin
echo head >tree/.git/HEAD; echo text >tree/sub/a.txt
farm run --file tree --shell -- 'find tree -type f | sort'
farm run --file other=tree/sub/a.txt -- cat other
[ -e locked.txt ] || { echo old >locked.txt; chmod 444 locked.txt; }
echo own >private.txt; chmod 600 private.txt; echo ours >shared.txt; chmod 664 shared.txt
farm run --files '*.txt' -- stat -c '%n %a' {}
printf '#!/bin/sh\necho interpreter\n' >venv/bin/python; chmod +x venv/bin/python; echo 'home = /usr/bin' >venv/pyvenv.cfg
farm run -- venv/bin/python # exits 0 1 2

## gpus
#: farm --resource gpu=1,
# The worker offers its second GPU. Libraries refuse to start if the variables for CUDA and HIP differ.
farm run --resource gpu=1 -- printenv CUDA_VISIBLE_DEVICES
farm run --resource gpu=1 --shell -- 'test "${HIP_VISIBLE_DEVICES-$CUDA_VISIBLE_DEVICES}" = "$CUDA_VISIBLE_DEVICES" && echo equal || echo different'
farm run --shell -- 'echo "${CUDA_VISIBLE_DEVICES-unset}"'

## local-farm
#: no-farm
seq 3 | farm run -- expr {} + 1
farm exec counter 'n++; n' 2>/dev/null || farm exec counter 'n := 1; n'

## here
mkdir -p in; echo one >in/a.txt; echo two >in/b.txt
farm run --here --files 'in/*.txt' --bash -- 'tr a-z A-Z <{} | tee {.}.loud'
farm run --here -- pwd
MODE=fast farm run --here --env MODE -- printenv MODE
farm run --here --bash -- 'false | cat' # exits 1
seq 3 | farm run --here -j 1 --shell -- 'echo {} >>journal'

## reuse-appends
echo "row $ROUND" >"day$ROUND.txt"
farm run --here --reuse -j 1 --files 'day*.txt' --shell -- 'cat {} >>table'
head -n 1 table

## continue-after-moved-output
farm run --here --id "moved$ROUND" --grid n=1,2 --shell -- 'echo {n} >part{n}'
mv part1 archived
farm run --id "moved$ROUND" --here --grid n=1,2 --shell -- 'echo {n} >part{n}' # exits 0 4
cat archived part2

## reuse
mkdir -p in; echo one >in/a.txt; echo "round $ROUND" >in/b.txt; echo note >in/a.txt.note; echo other >in/b.txt.note
farm run --reuse --files 'in/*.txt' --attach {}.note --out-dir out --shell -- 'cat {} {}.note | tee {}.both'
farm run --keep-failed-files --out-dir failed --shell -- 'echo half >part; exit 3' # exits 1
mkdir -p sorted
farm run --files 'in/*.txt' --out-dir . -- sort -o sorted/{/} {}
