package stagetest

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	"farm/tasks"
	"farm/tasks/taskstest"
)

type row = map[string]any

func groupedBy(m tasks.Map, keys ...string) tasks.Map {
	m.GroupBy = keys
	return m
}

func passing(m tasks.Map) tasks.Map {
	m.PassFiles = true
	return m
}

// wantFiles checks the files that a job delivers.
func (u user) wantFiles(j *job, want files) {
	u.Helper()
	got := files{}
	for _, err := range u.JobResultsWith(u.Context(), j.id, tasks.ResultOptions{EachFile: got}) {
		u.must(err)
	}
	if !maps.Equal(got, want) {
		u.Errorf("job %s has the files %q, want %q", j.id, got, want)
	}
}

func TestGroupsOfFunctions(t *testing.T) {
	asCellAndProgram(t, func(u user, call func(string) tasks.Map) {
		var rows []any
		want := make([][]int, 3)
		for n := range 500 { // the members lie apart, in several batches
			rows = append(rows, row{"N": n, "k": fmt.Sprint("k", n*n%7%3)})
			want[n*n%7%3] = append(want[n*n%7%3], n)
		}
		var lists []string
		for _, list := range want {
			text, _ := json.Marshal(list)
			lists = append(lists, string(text))
		}
		u.want(u.run(groupedBy(from(call("List"), u.run(chunked(call("Field"), 64), rows...)), "{k}")), lists...)

		doubled := u.run(call("Double"), 1, 2)
		u.want(u.run(from(call("Label"), doubled), row{"factor": 10, "unit": "m"}, row{"factor": 1, "unit": 5}), `"20m"`, `"25"`, `"40m"`, `"45"`)
	})
}

func TestGroupsOfHandlers(t *testing.T) {
	farm := taskstest.New(t)
	farm.Serve(handlers(), tasks.WorkerOptions{})
	u := user{t, farm.Client()}
	a := u.run(handler("raw"), row{"k": "x"}, row{"k": "y"}, row{"k": "x", "n": 1})
	u.want(u.run(groupedBy(from(handler("raw"), a), "k")), `[{"k":"x"},{"k":"x","n":1}]`, `[{"k":"y"}]`)
	u.want(u.run(from(handler("raw"), u.run(handler("double"), 4)), row{"c": "p"}, row{"c": "q"}), `[8,"p"]`, `[8,"q"]`)
}

func TestGroupsOfCommands(t *testing.T) {
	u := use(t)
	lanes := u.run(shell("test {s}{l} != c2 && echo {s}{l} | tee {s}.{l}"),
		row{"s": "b", "l": 1}, row{"s": "a", "l": 1}, row{"s": "c", "l": 1}, row{"s": "b", "l": 2}, row{"s": "c", "l": 2})
	samples := u.run(shell("echo about {s}"), row{"s": "a"}, row{"s": "c"}, row{"s": "b"})
	index := u.run(shell("echo unread; touch index; true {}"), 1)
	u.want(u.run(fromAll(groupedBy(from(shell("echo {s}: $(cat) $(ls)"), lanes, samples), "{s}"), index)),
		"b: b1 b2 about b b.1 b.2 index\n", "a: a1 about a a.1 index\n", "skipped: the group lacks input 4 of job …")

	paths := u.run(shell("echo {/}"), "x/1", "y/2", "x/3")
	u.want(u.run(groupedBy(from(shell("echo {} {//} $(cat)"), paths), "{//}")), "x x 1 3\n", "y y 2\n")
	u.want(u.run(from(shell("echo {file} {c} $(cat)"), paths), row{"c": 7}), "x/1 7 1\n", "y/2 7 2\n", "x/3 7 3\n")

	for text, stage := range map[string]*tasks.MapRun{
		"no column for {lane}":  u.Map(groupedBy(from(shell("true"), lanes), "{lane}"), nil),
		"{l}":                   u.Map(groupedBy(from(shell("echo {l}"), lanes), "{s}"), nil),
		`has the key {"s":"b"}`: u.Map(groupedBy(from(shell("true"), lanes, u.run(shell("true {s}"), row{"s": "a"})), "{s}"), nil),
		"is empty":              u.Map(groupedBy(from(shell("true"), u.run(shell("true {s}"), row{"s": ""})), "{s}"), nil),
		`the column "s"`:        u.Map(from(shell("true"), lanes), tasks.Values([]row{{"S": 1}})),
		"must be an object":     u.Map(from(shell("true"), lanes), tasks.Values([]int{1})),
	} {
		if _, err := stage.Submit(t.Context()); !errors.Is(err, tasks.ErrInvalid) || !strings.Contains(err.Error(), text) {
			t.Errorf("got %v, want %s", err, text)
		}
	}
}

func TestUnevenChangesStopTheTotal(t *testing.T) {
	u := use(t)
	a := u.run(shell("echo {} > {}.1.fq; echo {} > {}.2.fq; echo {} > log.{}.txt"), "a", "z")
	total := shell("echo $(cat *.fq)")
	for repair, passed := range map[string]string{
		"test {} = a || echo + >> z.1.fq":                            "a a z + z\n",
		"test {} = a || mv z.1.fq y.fq":                              "a a z z\n",
		"test {} = a || rm *.fq":                                     "a a\n",
		"echo + >> {}.1.fq; test {} = a || echo + >> z.2.fq":         "a + a z + z +\n",
		"case {} in a) echo + >> a.1.fq;; *) echo + >> z.2.fq; esac": "a + a z z +\n",
	} {
		u.want(u.run(fromAll(total, u.run(from(shell(repair), a)))), "dependency: …--pass-files…")
		kept := u.run(passing(from(shell(repair), a)))
		u.want(u.run(fromAll(total, u.run(passing(from(shell("true"), kept))))), passed)
	}
	u.want(u.run(fromAll(total, u.run(fromAll(shell("echo + >> z.1.fq"), a)))), "dependency: …--pass-files…")
	u.want(u.run(fromAll(total, u.run(from(shell("echo + >> {}.1.fq"), a)))), "a + z +\n")
	// A file that all runs remove does not hide the repair.
	u.want(u.run(fromAll(total, u.run(from(shell("rm log.*; test {} = a || echo + | tee -a *.fq"), a)))), "dependency: …--pass-files…")
	// A function that takes no files is not affected.
	u.want(u.run(fromAll(u.cell("Count"), u.run(from(shell("test {} = a || rm *.fq; echo 1"), a)))), "2")
}

func TestUnevenChangesBehindOtherChanges(t *testing.T) {
	u := use(t)
	for create, repair := range map[string]string{
		"touch {}_R1.fq.gz {}_R2.fq.gz":                       "case {} in a) echo > a_R1.fq.gz;; *) echo > z_R2.fq.gz; esac",
		"touch tumor_{}.csv normal_{}.csv":                    "case {} in a) echo > tumor_a.csv;; *) echo > normal_z.csv; esac",
		"touch {}.log; echo > {}.csv; test {} = z || gzip *v": "echo >> {}.log; test {} = z || gunzip a.csv.gz",
	} {
		repaired := u.run(from(shell(repair), u.run(shell(create), "a", "z")))
		u.want(u.run(fromAll(shell("ls"), repaired)), "dependency: …--pass-files…")
	}
}

func TestEvenChangesOfDifferentProducts(t *testing.T) {
	u := use(t)
	for _, create := range []string{
		"echo 1 > {}.txt; echo > log.txt", // the names have another order in each product
		"echo 1 > {}.txt; test {} = a || echo > {}.warnings",
		"echo 1 > {}.txt; echo > {}.summary.txt; test {} = a || touch {}.part2.txt",
	} {
		packed := u.run(from(shell("gzip {}.txt; rm -f *.part*"), u.run(shell(create), "a", "z")))
		u.want(u.run(fromAll(shell("zcat *.gz | wc -l"), packed)), "2\n")
	}
	mates := u.run(shell("touch {}_1.fq {}_2.fq"), "ctrl_1", "ctrl_2")
	u.want(u.run(fromAll(shell("cat *.fq"), u.run(from(shell("echo 1 > {}_1.fq"), mates)))), "1\n1\n")
}

func TestPassedFilesAreReferences(t *testing.T) {
	u := use(t)
	a := u.run(shell("head -c 3000000 /dev/urandom > big; echo old > small; true {}"), 1)
	spread := u.run(passing(from(shell("echo {n} > part{n}; rm small"), a)), row{"n": 1}, row{"n": 2})
	u.want(u.run(groupedBy(from(shell("echo $(ls) $(wc -c < big)"), spread), "{file}")), "big part1 part2 3000000\n")
	j, err := u.InspectJob(t.Context(), spread.id)
	u.must(err)
	if j.StoredBytes > 100_000 {
		t.Errorf("the stage stores %d bytes", j.StoredBytes)
	}

	texts := u.run(shell("echo {} > kept; echo {} > edited"), 1)
	edited := u.run(passing(from(shell("echo more >> edited"), texts)))
	u.must(u.RemoveJob(t.Context(), texts.id))
	u.wantFiles(edited, files{"kept": "1\n", "edited": "1\nmore\n"})
}

func TestChangedFolderTravelsWhole(t *testing.T) {
	u := use(t)
	a := u.run(shell("mkdir -p db/part other; echo {} | tee db/head db/part/1 db/part/2 > other/x"), 1)
	u.wantFiles(u.run(from(shell("echo 2 > db/part/1; rm db/part/2"), a)), files{"db/head": "1\n", "db/part/1": "2\n"})
	u.want(u.run(from(shell("find * -type f | sort"), u.run(from(shell("touch db/new"), a)))), "db/head\ndb/new\ndb/part/1\ndb/part/2\n")
}

func TestLinksTravelAsFiles(t *testing.T) {
	u := use(t)
	a := u.run(shell(`mkdir d; echo {} > d/f; ln -s d/f relative; ln -s "$PWD/relative" d/absolute`), 1)
	u.wantFiles(a, files{"d/f": "1\n", "relative": "1\n", "d/absolute": "1\n"})
	u.wantFiles(u.run(from(shell("ln -s relative again"), a)), files{"again": "1\n"})
	for _, target := range []string{"/bin/sh", "missing", "."} {
		u.want(u.run(from(shell("true"), u.run(shell("ln -s {} link"), target))), `dependency: …the link "link"…`)
	}
}

func TestFilesInHomeAreCreatedFiles(t *testing.T) {
	u := use(t)
	u.wantFiles(u.run(shell("mkdir -p ~/.cache/tool ~/r; touch ~/.cache/tool/x; echo {} > ~/r/{}"), 1), files{"home/r/1": "1\n"})
	u.wantFiles(u.run(u.program("Save"), "a", "b", "c"), files{"home/saved-a": "a", "home/saved-b": "b", "home/saved-c": "c"})
}

func TestFilesOfLaterJobsAreNewer(t *testing.T) {
	u := use(t)
	data := u.run(shell("touch data; sleep 0.02; touch other; true {}"), 1)
	index := u.run(from(shell("touch index; sleep 0.02; touch log"), data))
	check := shell("test index -nt other && echo {}")
	u.want(u.run(fromAll(check, index, data), 1, 2), "1\n", "2\n")
	u.want(u.run(fromAll(from(check, data), index)), "1\n")
}
