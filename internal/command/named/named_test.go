package named

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"farm/internal/api"
	"farm/internal/command/shell"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := cmp.Or(errs...); err != nil {
		t.Fatal(err)
	}
}

// project is the current folder of a test, with its own HOME, cache and folder of programs.
type project struct {
	t   *testing.T
	dir string
	env []string
}

func newProject(t *testing.T) *project {
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("bash is not installed")
	}
	dir, home := t.TempDir(), t.TempDir()
	t.Chdir(dir)
	t.Setenv("XDG_CACHE_HOME", filepath.Join(home, "cache"))
	t.Setenv("HOME", home)
	p := &project{t, dir, []string{"HOME=" + home, "PATH=" + home + "/bin:" + os.Getenv("PATH"), "ROOT=" + dir}}
	p.sh("mkdir in out lib cases cases/one ~/bin; echo a >in/a.txt; echo b >'in/b c.txt'; echo 1 >lib/data")
	return p
}

func (p *project) sh(script string) string {
	p.t.Helper()
	cmd := exec.CommandContext(p.t.Context(), "bash", "-ec", script)
	cmd.Env = p.env
	out, err := cmd.CombinedOutput()
	if err != nil {
		p.t.Fatalf("%s: %v: %s", script, err, out)
	}
	return string(out)
}

// finder returns the Finder of a job with a line in which {} stands for the input.
func (p *project) finder(id, line string, shared ...string) *Finder {
	return NewFinder(Job{ID: id, Line: line, Env: p.env, Here: true, Shared: shared})
}

func (p *project) describe(f *Finder, input string) *api.Submit {
	p.t.Helper()
	s := &api.Submit{Work: &api.Work{Input: []byte(input)}}
	must(p.t, f.Describe(p.t.Context(), s, strings.ReplaceAll(f.job.Line, "{}", input), nil))
	return s
}

// result is a run that has succeeded.
type result struct {
	job  string
	work *api.Work
	left *api.LeftFiles
}

// run runs one input like a worker. meanwhile is a script that follows the command before its end.
func (p *project) run(f *Finder, input, meanwhile string) result {
	p.t.Helper()
	var watcher Watcher
	defer watcher.Close()
	work := p.describe(f, input).Work
	run, err := watcher.Begin(p.t.Context(), work, p.dir, nil)
	must(p.t, err)
	p.sh(strings.ReplaceAll(f.job.Line, "{}", input))
	p.sh(meanwhile)
	left, err := run.End(p.t.Context())
	must(p.t, err)
	return result{f.job.ID, work, left}
}

// serves applies the rule of the scheduler.
func (r result) serves(s *api.Submit) bool {
	sameStates := slices.EqualFunc(s.Work.Named, r.left.GetStates(), func(file *api.NamedFile, state uint64) bool { return file.State == state })
	return sameStates && r.left.GetUnsteady() == "" && slices.Equal(s.Work.Declared, r.work.Declared) && cmp.Or(s.ReuseJob, r.job) == r.job
}

func (r result) task() *api.Task { return &api.Task{Job: r.job, Named: r.work.Named, Left: r.left} }

// bash is the oracle: an edit changes the output of each line, so the line must not be reused after
// it.
func TestEachWayToNameAFile(t *testing.T) {
	p := newProject(t)
	const files = "fit cases/one/run 'my fit' ~/bin/solve lib/tool"
	lines := []string{
		"./fit", "sh fit", "sh <fit", "nice -n 1 ./fit", "nice solve", "solve", "timeout 9 env A=b solve", "$ROOT/fit", `"$PWD/fit"`, "sh ~/bin/solve",
		"sh $HOME/bin/solve", "cd cases/one && sh ../../fit", "cd cases; cd one; ./run", "(cd {} && sh run)", "sh {}/run", "sh 'my fit'", `sh my\ fit`,
		". ./fit", "source solve", "echo $(sh fit)", "cat <(sh fit)", "f=fi; sh ${f}t", "f=fit.txt; sh ${f%.txt}", "for f in f g; do sh ${f}it || :; done 2>&-",
		"sh -c 'sh fit'", `bash -e -c 'sh "$1"/run' _ {}`, "eval sh fit", "sh fi?", "sh cases/*/run", "shopt -s globstar; sh **/run", "shopt -s globstar; sh lib/**/tool", "cat {}/*", "cat {fit,in/a.txt}", "dd if=fit status=none",
		"grep -c -ffit lib/data; :", `awk 'BEGIN { while ((getline l < "fit") > 0) print l }'`, "PATH=lib:$PATH tool", "env PATH=lib tool",
		"export PATH=$PWD/lib:$PATH; tool", "sh $(dirname {}/x)/run", "sh $(basename lib/fit)", "grep -rh echo lib", "grep -rh echo {}",
		"sh <<EOF\nsh fit\nEOF", "xargs sh <<<fit", "if true; then sh fit; fi", "go() { sh fit; }; go", "echo fit | xargs sh",
	}
	write := func(version string) {
		p.sh(`for f in ` + files + `; do printf '#!/bin/sh\necho %s\n' ` + version + ` >"$f"; chmod +x "$f"; done; tail -n 1 fit >lib/data`)
	}
	write("old")
	var results []result
	var outputs []string
	for _, line := range lines {
		f := p.finder("first", line)
		r := p.run(f, "cases/one", "")
		if !r.serves(p.describe(p.finder("second", line), "cases/one")) || len(f.Doubts()) > 0 {
			t.Errorf("%s: is not reused, or has the doubts %q", line, f.Doubts())
		}
		results, outputs = append(results, r), append(outputs, p.sh(strings.ReplaceAll(line, "{}", "cases/one")))
	}
	write("newer")
	p.sh("echo other >>lib/data; echo other >>fit; echo 'other() { :; }' | cat - fit >edited; cat edited >fit")
	for i, line := range lines {
		if p.sh(strings.ReplaceAll(line, "{}", "cases/one")) == outputs[i] {
			t.Errorf("%s: does not depend on the edit", line)
		}
		if results[i].serves(p.describe(p.finder("third", line), "cases/one")) {
			t.Errorf("%s: is reused after the edit", line)
		}
		if path, err := changedIn(t, p.finder("first", line), results[i].task(), false); err != nil || (path == "" && line != "grep -rh echo lib") {
			t.Errorf("%s: can be continued after the edit: %v", line, err)
		}
	}
}

func TestDoubtsNameTheirCause(t *testing.T) {
	p := newProject(t)
	for line, want := range map[string]string{
		"sh $(cat list)": "$(cat list)", "sh $SCRIPT": "$SCRIPT", "read f <list; sh $f": "$f", "f=a; true && f=b; sh $f.sh": "$f.sh", "for f in *; do sh $f.x; done": "$f.x",
		"cd $(mktemp -d); sh fit": "mktemp", "cd c*; sh fit": "cd c*", "find $ROOT -name x": "contains your folder", "no-such-program": "no-such-program", "sh >$((n+1))": "n + 1",
		"n=1; ((n++)); sh $n": "$n", "cat 'open": "open", "a=(x y); sh ${a[1]}": "${a[1]}", "sh {1..5000}": "5000", "sh ${!x} ${x@Q} ${#x}": "${!x}",
	} {
		f := NewFinder(Job{Line: line, Env: p.env})
		p.describe(f, "a")
		if doubts := strings.Join(f.Doubts(), "\n"); !strings.Contains(doubts, want) {
			t.Errorf("%s: %q; want %q", line, doubts, want)
		}
	}
}

func TestChangesDuringAndAfterARun(t *testing.T) {
	for _, c := range []struct {
		name, line, shared, meanwhile, after string
		reused, needsWatch                   bool
	}{
		{name: "new output", line: "sort {} >out/new", reused: true},
		{name: "replaced output", line: "sort -o lib/data {}", reused: true},
		{name: "output that is read back", line: "cp {} lib/data; cat lib/data", reused: true},
		{name: "renamed output", line: "sort {} >part; mv part lib/data", reused: true},
		{name: "output in parts", line: "echo head >out/new; cat {} >>out/new", reused: true},
		{name: "other output", line: "mkdir -p out; cp {} out/new 2>/dev/null", after: "touch out/other", reused: true},
		{name: "cache of Python", line: "cat {}", shared: "lib", meanwhile: "mkdir lib/__pycache__; touch lib/__pycache__/m.pyc", reused: true},
		{name: "deleted output", line: "sort {} >out/new", after: "rm out/new"},
		{name: "link to nothing", line: "ln -s {} out/new", reused: true},
		{name: "deleted link to nothing", line: "ln -s {} out/new", after: "rm out/new"},
		{name: "link to another folder", line: "ln -s lib now; cd now; ls", after: "ln -sfn cases now"},
		{name: "pattern that the program expands", line: "echo 'lib/d*' {}", after: "touch lib/date"},
		{name: "other file than its matches", line: "echo 'lib/d*' {}", after: "touch lib/other", reused: true},
		{name: "module", line: ": -m cases.fit", after: "echo pass >cases/fit.py"},
		{name: "overwritten output", line: "cp {} out/new", after: "echo other >out/new"},
		{name: "deleted matches", line: "split {} {}.part; cat {}.part*", after: "rm in/*.part?*"},
		{name: "appended output", line: "cat {} >>{}.log"},
		{name: "output to which all inputs append", line: "cat {} >>out/log", reused: true},
		{name: "consumed input", line: "mv {} out/new"},
		{name: "edit in place", line: "sed -i s/a/aa/ {}", needsWatch: true},
		{name: "edit during the run", line: "cat {}", meanwhile: "echo more >>in/a.txt", needsWatch: true},
		{name: "edit of a declared folder", line: "cat {}", shared: "lib", meanwhile: "touch lib/new"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.needsWatch && runtime.GOOS != "linux" {
				t.Skip("only Linux reports reads")
			}
			p, shared := newProject(t), strings.Fields(c.shared)
			r := p.run(p.finder("first", c.line, shared...), "in/a.txt", c.meanwhile)
			p.sh(c.after)
			if got := r.serves(p.describe(p.finder("second", c.line, shared...), "in/a.txt")); got != c.reused {
				t.Errorf("reused: %v, after %v", got, r.left)
			}
		})
	}
}

func TestFolderOfAllInputs(t *testing.T) {
	const line = "mkdir -p made; cp {} made"
	p := newProject(t)
	job := func(id string, inputs ...string) (first result) {
		f := p.finder(id, line)
		for _, input := range slices.Backward(inputs) {
			first = p.run(f, input, "")
		}
		f.Finish(t.Context(), true)
		return first
	}
	f := p.finder("first", line)
	r := p.run(f, "in/a.txt", "")
	p.run(f, "lib/data", "")
	check := func(when string, reused bool, changed string) {
		t.Helper()
		path, err := changedIn(t, p.finder(r.job, line), r.task(), false)
		if got := r.serves(p.describe(p.finder("next", line), "in/a.txt")); got != reused || path != changed || err != nil {
			t.Errorf("%s: reused: %v, changed: %q, %v", when, got, path, err)
		}
	}
	check("without a journal", false, "")
	f.Finish(t.Context(), true)
	check("with the journal", true, "")
	p.sh("rm made/a.txt")
	check("without an output", false, "")
	r = job("second", "in/a.txt")
	check("after a new job", true, "")
	job("third", "lib/data")
	check("after a job with other inputs", false, "")
}

// The other runs of a job change some files too. That does not keep the job from continuing.
func TestContinueIgnoresTheJobItself(t *testing.T) {
	for _, line := range []string{"echo {} >>log", "echo {} | tee -a log", "echo {} >last", "sed -i s/a/b/ {}", "mv {} {}.done", "cp {} out", "cp {} $(dirname out/x)"} {
		p := newProject(t)
		f := p.finder("job", line)
		r := p.run(f, "in/a.txt", "")
		p.run(f, "lib/data", "")
		if path, err := changedIn(t, p.finder("job", line), r.task(), false); path != "" || err != nil {
			t.Errorf("%s: %q has changed: %v", line, path, err)
		}
	}
}

func TestContinueNamesAMovedOutput(t *testing.T) {
	const line = "cat {} >{}.out"
	p := newProject(t)
	r := p.run(p.finder("job", line), "in/a.txt", "")
	p.sh("mv in/a.txt.out out")
	for _, alone := range []bool{false, true} {
		f := p.finder("job", line)
		path, err := changedIn(t, f, r.task(), alone)
		if path != "" || err != nil || !strings.Contains(strings.Join(f.Doubts(), " "), "in/a.txt.out") {
			t.Errorf("%q has changed: %v, with the doubts %q", path, err, f.Doubts())
		}
	}
}

// An input need not have written a file itself that it shares with other inputs.
func TestContinueAfterOtherInputsHaveWritten(t *testing.T) {
	p := newProject(t)
	for _, line := range []string{"grep 1 {} | tee -a hits", "grep 1 {} | tee -a $(basename $(dirname {})).log"} {
		p.sh("touch hits in.log; echo 1 >in/one")
		f := p.finder("job", line)
		tasks := []*api.Task{p.run(f, "in/a.txt", "").task(), p.run(f, "in/one", "").task()}
		f = p.finder("job", line)
		for _, task := range tasks {
			f.RecordUses(task)
		}
		if path, err := changedIn(t, f, tasks[0], false); path != "" || err != nil || len(f.Doubts()) != 1 {
			t.Errorf("%s: %q has changed: %v, with the doubts %q", line, path, err, f.Doubts())
		}
		p.sh("echo 11 >in/one")
		if path, err := changedIn(t, f, tasks[1], false); !strings.HasPrefix(path, "in/one") || err != nil {
			t.Errorf("%s: %q has changed after an edit: %v", line, path, err)
		}
	}
}

func TestFolderThatAnInputEnters(t *testing.T) {
	for _, c := range []struct {
		line, input string
		reused      bool
	}{
		{"cd {} && ls", `"cases/one"`, false},
		{"cd cases/{} && ls", `"one"`, false},
		{"cd cases; cd {}; ls; cd ..", `"one"`, false},
		{"cd $(dirname {}) && ls", `"cases/one/a"`, true},
		{"cd cases/one && echo {}", `"a"`, true},
	} {
		p := newProject(t)
		f := p.finder("first", c.line)
		r := p.run(f, c.input, "")
		if !r.serves(p.describe(p.finder("second", c.line), c.input)) || len(f.Doubts()) > 0 {
			t.Errorf("%s: is not reused, or has the doubts %q", c.line, f.Doubts())
		}
		p.sh("touch cases/one/new")
		if got := r.serves(p.describe(p.finder("third", c.line), c.input)); got != c.reused {
			t.Errorf("%s: reused after a change: %v", c.line, got)
		}
	}
}

func TestChangeByAnotherInput(t *testing.T) {
	p := newProject(t)
	f := NewFinder(Job{Line: "mkdir -p made; cp {}", Env: p.env, Here: true, Reuse: true})
	p.describe(f, "in/a.txt out/1")
	p.describe(f, "out/1 out/2")
	for _, c := range [][2]string{{"mkdir made; touch out/2", ""}, {"touch out/1", "out/1"}} {
		p.sh(c[0])
		if got := f.ChangedMeanwhile(t.Context()); got != c[1] {
			t.Errorf("after %s: %q", c[0], got)
		}
	}
}

func TestSharedData(t *testing.T) {
	p := newProject(t)
	for _, c := range []struct{ line, first, second, want string }{
		{"cp {}", "in/a.txt out/1", "out/1 out/2", "out/1"},
		{"cat lib/data {}", "in/a.txt out/1", "out/1 out/2", "out/1"},
		{"cat lib/data {}", "in/a.txt", "out/1", ""},
		{"cp -v {} out", "in/a.txt fast", "lib/data fast", ""},
	} {
		f := NewFinder(Job{Line: c.line, Env: p.env, Here: true, Reuse: true})
		p.describe(f, c.first)
		p.describe(f, c.second)
		if got := f.SharedData(); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestPrivateJobNamesAChangedFolder(t *testing.T) {
	p := newProject(t)
	job := Job{ID: "job", Line: "ls $ROOT/lib", Env: p.env}
	r := p.run(NewFinder(job), "", "")
	p.sh("touch lib/new")
	if path, err := changedIn(t, NewFinder(job), r.task(), false); path != p.dir+"/lib" || err != nil {
		t.Errorf("%q has changed: %v", path, err)
	}
}

// A file without a watch counts as read, so that its edit cannot go unnoticed.
func TestWatchesHaveALimit(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux reports reads")
	}
	var w Watcher
	defer w.Close()
	dir := t.TempDir()
	var last *watch
	for i := range maxWaiting + 1 {
		path := filepath.Join(dir, strconv.Itoa(i))
		must(t, os.WriteFile(path, nil, 0o600))
		last = w.add(path)
	}
	if len(w.waiting) > maxWaiting || last == nil || !last.read {
		t.Errorf("%d watches, and then %+v", len(w.waiting), last)
	}
}

func TestAbsolutePaths(t *testing.T) {
	got := AbsolutePaths([]string{"sh /opt/fit a/b </data/in 2>/dev/null", "--ref=/data/ref", "https://host/page", "/"})
	if want := []string{"/opt/fit", "/data/in", "/data/ref"}; !slices.Equal(got, want) {
		t.Errorf("%q; want %q", got, want)
	}
}

func TestPrivateFolderHasOnlyAbsoluteNames(t *testing.T) {
	p := newProject(t)
	s := p.describe(NewFinder(Job{Line: "./fit {} ~/a $TMPDIR/b /dev/stdin /data/ref; cd /data && ./x", Env: []string{"PATH=/nowhere"}}), "in/a.txt")
	var paths []string
	for _, file := range s.Work.Named {
		paths = append(paths, file.Path)
	}
	if want := []string{"/data/ref", "/data", "/data/x"}; !slices.Equal(paths, want) {
		t.Errorf("%q; want %q", paths, want)
	}
}

func TestWorkerWithOtherFiles(t *testing.T) {
	p := newProject(t)
	path := filepath.Join(p.dir, "lib/data")
	for host, want := range map[string]string{hostName(): "", "another": path} {
		var watcher Watcher
		run, err := watcher.Begin(t.Context(), &api.Work{Host: host, Named: []*api.NamedFile{{Path: path, State: 7}}}, "", nil)
		must(t, err)
		left, err := run.End(t.Context())
		watcher.Close()
		if err != nil || left.Unfollowed != want || (left.States[0] == 7) != (want != "") {
			t.Errorf("client on %s: %v, %v", host, left, err)
		}
	}
}

func TestHiddenFilesLookMissing(t *testing.T) {
	p := newProject(t)
	v := view{hides: func(path string) bool { return strings.Contains(path, "lib") }}
	states := func() (list []uint64) {
		for path, scope := range map[string]api.NamedFile_Scope{"lib/data": api.NamedFile_ENTRY, "lib": api.NamedFile_TREE, "l*/d*": api.NamedFile_PATTERN} {
			state, err := v.state(t.Context(), path, scope, maxOwnEntries)
			must(t, err)
			list = append(list, state)
		}
		return list
	}
	before := states()
	p.sh("rm -r lib")
	if after := states(); !slices.Equal(before, after) {
		t.Errorf("%v have become %v", before, after)
	}
}

func TestNamesBeyondTheLimitCount(t *testing.T) {
	p := newProject(t)
	const line = "echo in/{1..300} lib/data"
	r := p.run(p.finder("first", line), "", "")
	if len(r.work.Named) != MaxNames || !r.serves(p.describe(p.finder("second", line), "")) {
		t.Errorf("%d names are not reused", len(r.work.Named))
	}
	must(t, os.Chtimes("lib/data", time.Time{}, time.Unix(1e9, 0)))
	if r.serves(p.describe(p.finder("third", line), "")) {
		t.Error("the last name does not count")
	}
}

func TestPurposeIgnoresOptions(t *testing.T) {
	of := func(line string) string { return string(purpose([]byte("a"), shell.ReadWords(line, nil))) }
	if of("./amplify a.wav gain -3") != of("./amplify a.wav --fast gain -6.5") || of("sh one.sh a") == of("sh two.sh a") || of("sort a >b") == of("sort a >c") {
		t.Error("the purpose must have the programs and paths, and nothing else")
	}
}

func FuzzReadWords(f *testing.F) {
	for _, line := range []string{"a=${b:=c} ${d/[/x} ${e:1:-9} ${f[@]:1} ${g^^[} $((1/0)) @(a|b) ${#} ${!h*}", "echo ${d@K} ${d@a} ${d@P} ${!d[@]} $((2**-1)) $((1<<-1))", "for f; do :; done", "cat <<E\nE", "a= b=() c[1]=; export; [[ a =~ (b) ]]"} {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		if words := shell.ReadWords(line, map[string]string{"d": "x", "e": "y", "g": "z"}); slices.Contains(words.Unknown, "") && line != "" {
			t.Errorf("%q has an unknown word without a source", line)
		}
	})
}

// changedIn returns the changed files of a task as one text.
func changedIn(t *testing.T, f *Finder, task *api.Task, alone bool) (string, error) {
	paths, err := f.Changed(t.Context(), task, alone)
	return strings.Join(paths, " "), err
}
