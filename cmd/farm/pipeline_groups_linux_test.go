package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

// The workflow has five stages. Lanes are read, repaired in place where they need it, merged for each
// sample, split for each region, and joined for each region. Small lanes travel as links.
var workflowScripts = map[string]string{
	"align":  "grep -q broken $1 && exit 1\nif grep -q small $1; then ln -s $1 $2.bam; else cp $1 $2.bam; fi\n",
	"repair": "if grep -q spoilt $1.bam; then rm $1.bam; elif grep -q , $1.bam; then sed -i s/,/./ $1.bam; fi\n",
	"merge":  "find . -name \"$1.*.bam\" | sort | xargs -r cat >$1.merged\n",
	"call":   "sed \"s/^/$2 /\" $1.merged >$1.$2.calls\n",
	"join":   "cat *.$1.calls\n",
}

// The script prints the total, and then the number of runs in the farm.
const workflowInFarm = `run() { farm run --detach --reuse "$@"; }
lanes=$(run --in units.csv --attach {reads} -- ./align {reads} {sample}.{lane})
repaired=$(run --from $lanes --pass-files -- ./repair {sample}.{lane})
samples=$(run --from $repaired --group-by {sample} -- ./merge {sample})
parts=$(run --from $samples --grid region=x,y -- ./call {sample} {region})
joint=$(run --from $parts --group-by {region} -- ./join {region})
farm job results $joint || echo failed
for job in $lanes $repaired $samples $parts $joint; do farm job show -o '{{.done}} {{.reused}}' $job; done | awk '{ n += $1 - $2 } END { print n }'`

const workflowInShell = `rm -rf ../Groups.shell; cp -r . ../Groups.shell; cd ../Groups.shell
while IFS=, read sample lane reads _; do
	./align $reads $sample.$lane && ./repair $sample.$lane || { echo failed; exit; }
done < <(tail -n +2 units.csv)
for sample in $(tail -n +2 units.csv | cut -d, -f1 | sort -u); do
	./merge $sample
	for region in x y; do ./call $sample $region; done
done
for region in x y; do ./join $region; done`

// lane is a row of the table of inputs.
type lane struct{ sample, name string }

// makefileOf returns rules with the dependencies of the workflow. Each recipe prints "run". Each group
// also depends on the list of its members, as a careful author of a makefile would arrange.
func makefileOf(lanes []lane) (makefile string, lists map[string]string) {
	var rules strings.Builder
	rule := func(target, sources string) { fmt.Fprintf(&rules, "%s: %s\n\t@echo run; touch $@\n", target, sources) }
	members, samples := map[string]string{}, []string{}
	for _, l := range lanes {
		name := l.sample + "." + l.name
		rule(name+".aligned", "../Groups/reads/"+name)
		rule(name+".repaired", name+".aligned")
		if members[l.sample] == "" {
			samples = append(samples, l.sample)
		}
		members[l.sample] += name + ".repaired "
	}
	lists = map[string]string{}
	for _, sample := range samples {
		lists[sample+".list"] = members[sample]
		rule(sample+".merged", members[sample]+sample+".list")
		for _, region := range []string{"x", "y"} {
			rule(sample+"."+region, sample+".merged")
			lists[region+".list"] += sample + "." + region + " "
		}
	}
	rule("x", lists["x.list"]+"x.list")
	rule("y", lists["y.list"]+"y.list")
	return rules.String(), lists
}

// runsOfMake returns the number of runs with which make brings the workflow up to date.
func (f commandFarm) runsOfMake(t *testing.T, lanes []lane) int {
	makefile, lists := makefileOf(lanes)
	lists["Makefile"] = makefile
	for name, text := range lists {
		if old, _ := os.ReadFile(filepath.Join(f.dir+".make", name)); string(old) != text {
			writeTree(t, f.dir+".make", map[string]string{name: text})
		}
	}
	r := f.shell(t, "MAKEFLAGS= make -s -C ../Groups.make x y")
	r.has(t, 0)
	return strings.Count(r.out, "run\n")
}

// After each edit of a generated table, the total is that of shell loops, and farm repeats no more runs
// than make.
func (f commandFarm) testGroupsEqualShellLoops(t *testing.T) {
	needTools(t, "make")
	for name, text := range workflowScripts {
		writeScript(t, f.dir, name, "#!/bin/sh\n"+text)
	}
	random := rand.New(rand.NewPCG(7, 0))
	var lanes []lane
	write := func(l lane, words ...string) {
		text := fmt.Sprintln(l, words[random.IntN(len(words))], random.Int())
		writeTree(t, f.dir, map[string]string{"reads/" + l.sample + "." + l.name: text})
	}
	repair := func(l lane) { write(l, "plain", "1,5", "small", "small 2,5", "spoilt") }
	add := func(sample string) {
		l := lane{sample: sample, name: strconv.Itoa(random.IntN(1e6))}
		lanes = slices.Insert(lanes, random.IntN(len(lanes)+1), l)
		repair(l)
	}
	for range 6 {
		add([]string{"a", "a", "b", "c"}[random.IntN(4)])
	}
	note := "" // a further column, which no command names
	edits := []func(){
		func() { add("d") }, func() { add("a") }, func() { repair(lanes[1]) }, func() { lanes = lanes[1:] },
		func() { note = ",note" }, func() { slices.Reverse(lanes) }, func() { write(lanes[2], "broken") },
	}
	random.Shuffle(len(edits)-1, func(i, j int) { edits[i], edits[j] = edits[j], edits[i] })
	for round, edit := range slices.Concat([]func(){func() {}}, edits, []func(){func() { repair(lanes[2]) }}) {
		edit()
		table := "sample,lane,reads" + note + "\n"
		for _, l := range lanes {
			table += fmt.Sprintf("%s,%s,reads/%[1]s.%[2]s%s\n", l.sample, l.name, note)
		}
		writeTree(t, f.dir, map[string]string{"units.csv": table})
		r, want, runsOfMake := f.shell(t, workflowInFarm), f.shell(t, workflowInShell).out, f.runsOfMake(t, lanes)
		rest, hasTotal := strings.CutPrefix(r.out, want)
		runs, err := strconv.Atoi(strings.TrimSpace(rest))
		hasSkippedWork := round == 0 && runs < runsOfMake // the first round has nothing to reuse
		if !hasTotal || err != nil || runs > runsOfMake || hasSkippedWork {
			t.Fatalf("round %d with the table\n%s%v\nwant %q, and at most %d runs", round, table, r, want, runsOfMake)
		}
	}
}

func (f commandFarm) testTaskRetryFinishesThePipeline(t *testing.T) {
	for id, retry := range map[string]string{"one": "farm task retry one.1", "all": "farm task retry --job all"} {
		f.shell(t, fmt.Sprintf(`rm -f repaired; farm run --here --detach --id %s --grid n=1..3 --bash -- '[ {n} != 2 -o -e repaired ] && echo {n} %[1]s' |
			farm run --here --detach --from - -- cut -c1 | farm run --here --id %[1]s-total --from-all - -- paste -sd+`, id)).has(t, 1)
		f.shell(t, "touch repaired; "+retry+" >&2 && farm job results "+id+"-total").prints(t, "1+2+3\n")
	}
}

func (f commandFarm) testPreviewOfAPipe(t *testing.T) {
	writeTree(t, f.dir, map[string]string{"units.csv": "sample,lane\nb,1\na,1\nb,2\n"})
	f.shell(t, `farm run --preview --detach --in units.csv -- touch {sample}.{lane} |
		farm run --preview --detach --from - --group-by {sample} --bash -- 'cat * >{sample}' |
		farm map --preview --detach --from - --grid k=1,2 --call Fit |
		farm run --preview --from-all - -- ./total`).prints(t, `# stage 1: touch, 3 inputs
touch b.1
touch a.1
touch b.2
# stage 2: cat, 2 inputs
cat * >'b'
cat * >'a'
# stage 3: Fit, 4 inputs
{"sample":"b","k":1}
{"sample":"b","k":2}
{"sample":"a","k":1}
{"sample":"a","k":2}
# stage 4: ./total, 1 input
./total
`)
}

func (f commandFarm) testIgnoredStandardInput(t *testing.T) {
	for _, script := range []string{"echo a | farm run -- echo ran", "echo a | timeout 60 farm run -- echo ran", "farm run -- echo ran <raw/a.csv; exit",
		"j=$(farm run --detach -- true); echo a | farm run --from-all $j -- echo ran"} {
		f.shell(t, script).has(t, 2, "--in -", "</dev/null")
	}
	f.shell(t, "cat raw/a.csv | while read line; do farm run -- echo ran; done").prints(t, "ran\nran\n")
	f.shell(t, "while read line; do farm run -- echo ran; done <raw/a.csv").prints(t, "ran\nran\n")
	f.shell(t, "mkfifo idle; farm run -- echo ran 0<>idle; exit").prints(t, "ran\n")
	f.shell(t, "farm run --from-all $(farm run --detach -- true) -- xargs -I{} cat {}").has(t, 2, "{{}}")
}

func (f commandFarm) testReuseWatchesWhatRunsReach(t *testing.T) {
	writeTree(t, f.dir, map[string]string{"lib/k": "2\n", "notes": ""})
	const job = `farm run --reuse --env LIB=$PWD/lib --bash -- 'cat $(printenv LIB)/*' `
	f.shell(t, job).prints(t, "2\n")
	f.shell(t, "echo edited >notes; "+job).has(t, 0, "reused 1 input")
	f.shell(t, "echo 30 >lib/k; "+job).has(t, 4, "--ignore-changes lib/k")
	f.shell(t, strings.Replace(job, "--reuse", "", 1)).prints(t, "30\n")
	f.shell(t, "echo 4 >lib/new; "+job).has(t, 4, "--ignore-changes lib/new")
}

func (f commandFarm) testReuseRebuildsOutputs(t *testing.T) {
	writeScript(t, f.dir, "convert", "#!/bin/sh\nmkdir -p out; cp $1 out\n")
	const job = "farm run --here --reuse --files 'raw/*' -- ./convert {}"
	f.shell(t, job+" && rm out/b.csv && "+job+" && ls out").prints(t, "a.csv\nb.csv\nc.csv\n")
	f.shell(t, "echo 4 >raw/d.csv; "+job).has(t, 0, "reused 3 inputs, computed 1")
	// Neither a trial with one input nor a detached job makes farm forget a removal.
	f.shell(t, "rm out/*; farm run --here --reuse --files raw/a.csv -- ./convert {} && "+job+" && ls out").prints(t, "a.csv\nb.csv\nc.csv\nd.csv\n")
	const detached = "farm job wait $(farm run --detach --here --reuse --grid n=1 -- sh -c 'sh write $0' {n}) >&2; "
	f.shell(t, "echo 'echo $1 >written' >write; "+detached+"rm written; "+detached+"cat written").prints(t, "1\n")

	const collect = "farm run --here --reuse --files 'raw/*' --bash -- 'tail -n 1 {} >>all'"
	f.shell(t, collect+" && echo 5 >raw/e.csv && "+collect+" && sort all").prints(t, "1\n2\n3\n4\n5\n")
	f.shell(t, "echo 6 >raw/a.csv; "+collect).has(t, 4, "remove it")
	f.shell(t, "rm all; "+collect+" && sort all").prints(t, "2\n3\n4\n5\n6\n")
}

func (f commandFarm) testDiscardedFilesAreNotReused(t *testing.T) {
	const pipeline = "farm run --detach --reuse %s --grid s=a,b --bash -- 'echo {s} >tool.log' | farm run --reuse --from-all - -- ls"
	f.shell(t, fmt.Sprintf(pipeline, "")).has(t, exitRefused, "--keep-files=false")
	f.shell(t, fmt.Sprintf(pipeline, "--keep-files=false")).prints(t, "")
}

func TestVariantCallingEqualsSnakemake(t *testing.T) {
	tier.Nightly(t)
	t.Parallel()
	needSandbox(t)
	needTools(t, "bash", "bwa", "samtools", "bcftools", "snakemake")
	f := commandFarm{t.TempDir()}
	if err := os.CopyFS(f.dir, os.DirFS("../../examples/variants")); err != nil {
		t.Fatal(err)
	}
	startFarm(t, f.dir)
	f.shell(t, "./generate a b c").has(t, 0)
	for _, edit := range []string{"true", "./generate a b c d"} {
		want := f.shell(t, edit+" && snakemake --cores 2 --quiet all >&2 && cat results/variants.tsv")
		want.has(t, 0)
		if strings.Count(want.out, "\n") < 20 {
			t.Fatalf("Snakemake has found too few variants: %v", want)
		}
		r := f.shell(t, "FARM=farm bash run.sh")
		r.prints(t, want.out)
		if edit != "true" { // only the new sample runs, until the stage that joins all samples
			r.has(t, 0, "(./align): reused 5 inputs, computed 1", "(./merge): reused 3 inputs, computed 1", "(./call): reused 9 inputs, computed 3")
		}
	}
}
