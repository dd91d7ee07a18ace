package main

import (
	"bufio"
	"path/filepath"
	"strings"
)

func (f loopFarm) showsItsRounds() {
	f.want(0, "", "", "exec", "v{0..1}", `import ("farm"; "fmt"); bad := 3; func Got(n int) { fmt.Println("got", n) }
func turn() float64 {
	if farm.Round() == bad { panic("broken") }
	if farm.Namespace() == "v0" { fmt.Print("send"); farm.Send("v1", "Got", farm.Round()) }
	return 1 / float64(int(1)<<farm.Round())
}`)
	f.want(1, "", "failed in round 3", "exec", "--id", "v", "--rounds", "4", "v{0..1}", "turn()")
	const early = "round 1, v0: send\nround 1, v1: got 1\nround 2, v0: send\nround 2, v1: got 2\n"
	f.want(0, early, "", "logs", "v")
	f.want(0, `{"round":2,"namespace":"v1","text":"got 2\n"}`, "", "logs", "--json", "v")
	f.want(0, "0.25 in round 2", "", "task", "show", "v")
	f.want(0, `"farm task retry v"`, "", "task", "show", "v")

	f.want(0, "", "", "set", "v{0..1}", "bad", "0")
	f.want(0, "", "loop v ", "task", "retry", "v")
	f.want(0, early+"round 3, v0: send\nround 3, v1: got 3\nround 4, v0: send\nround 4, v1: got 4\n", "ended after round 4", "logs", "-f", "v")
	const series = `"value":0.0625,"value_round":4,"series":[{"round":1,"value":0.5},{"round":2,"value":0.25},{"round":3,"value":0.125},{"round":4,`
	f.want(0, series, "", "task", "wait", "--json", "v")
	f.want(2, "", "has succeeded", "task", "retry", "v")
	f.want(0, "", "", "exec", "--detach", "--id", "nan", "--rounds", "1", "v0", `import "math"; math.Sqrt(-float64(bad+1))`)
	f.want(0, `"value":"NaN","value_round":1}`, "", "task", "wait", "--json", "nan")
}

func (f loopFarm) isFollowed() {
	f.want(0, "", "", "exec", "f0", `import ("farm"; "fmt"); isOpen := false`)
	f.want(0, "", "", "exec", "--detach", "--id", "f", "--rounds", "3", "f0", `farm.Wait(isOpen || farm.Round() < 3); fmt.Println("tick")`)
	cmd := farmProcess(f.Context(), f.dir, "logs", "-f", "f")
	out, err := cmd.StdoutPipe()
	if err != nil || cmd.Start() != nil {
		f.Fatal("cannot start the command", err)
	}
	var got []string
	for lines := bufio.NewScanner(out); lines.Scan(); {
		got = append(got, lines.Text())
		if len(got) == 2 { // the last round can run only after the command has printed the others
			f.want(0, "", "", "set", "f0", "isOpen", "true")
		}
	}
	if err := cmd.Wait(); err != nil || strings.Join(got, "|") != "round 1, f0: tick|round 2, f0: tick|round 3, f0: tick" {
		f.Errorf("got %q and %v", got, err)
	}
}

func (f loopFarm) deliversItsFiles() {
	film, err := filepath.Abs("testdata/film")
	if err != nil {
		f.Fatal(err)
	}
	out := f.TempDir()
	wantFiles := func(folder, want string) {
		f.Helper()
		if got := filesIn(filepath.Join(out, folder)); got != want {
			f.Errorf("%s has %q, want %s", folder, got, want)
		}
	}
	submit := func(said string, flags ...string) {
		f.Helper()
		f.want(0, "", said, append(append([]string{"submit", "--call", "Tile.Advance"}, flags...), film)...)
	}
	const all = "frame-2=2 frame-4=4 state=5"
	submit("wrote 3 files (3B) to "+out+"/a/t1", "--ns", "t{0..1}", "--rounds", "5", "--id", "film", "--out-dir", out+"/a")
	wantFiles("a/t0", all)
	f.want(0, "", "round 2, t", "task", "wait", "--out-dir", out+"/b", "film")
	wantFiles("b/t1", all)
	f.want(0, "film succeeded", "", "status", "-o", "{{range .finished_loops}}{{if .file_bytes}}{{.id}} {{.state}}{{end}}{{end}}")
	f.want(0, "film\tsucceeded", "", "status")
	f.want(0, "", "", "task", "remove", "--force", "film")
	if status := f.want(0, "", "", "status"); strings.Contains(status, "film") {
		f.Errorf("the status has a removed loop: %s", status)
	}
	submit("wrote 2 files (2B) to "+out+"/c/t1", "--ns", "t{0..1}", "--out-dir", out+"/c")

	submit("round 2, u: the step is too large", "--ns", "u", "--rounds", "5", "--store-every", "1m", "--out-dir", out+"/d")
	wantFiles("d", all)
	submit(`round 1, u: farm has discarded the created files, such as "frame-6"`, "--ns", "u", "--rounds", "2", "--keep-files=false")
	submit(`"farm task wait --out-dir FOLDER unasked"`, "--ns", "w", "--rounds", "5", "--id", "unasked")
	f.want(0, "", "wrote 3 files", "task", "wait", "--out-dir", out+"/w", "unasked")

	// Empty folders get a message only if no namespace has written a file.
	r := runProcess(f.T, f.dir, "", "submit", "--call", "Tile.Lead", "--ns", "v{0..1}", "--rounds", "2", "--out-dir", out+"/e", film)
	if !strings.Contains(r.err, "wrote 2 files") || strings.Contains(r.err, "no file was written") {
		f.Errorf("with files of one namespace: %+v", r)
	}
}

// The last round can run only after the command has said that the loop continues.
func (f loopFarm) saysAtOnceThatItContinues() {
	f.want(0, "", "", "exec", "again0", `import "farm"; isOpen := false`)
	loop := func(rounds string) []string {
		return []string{"exec", "--id", "again", "--rounds", rounds, "again0", "farm.Wait(isOpen || farm.Round() < 3)"}
	}
	f.want(0, "", "ended after round 2", loop("2")...)
	cmd := farmProcess(f.Context(), f.dir, loop("3")...)
	said, err := cmd.StderrPipe()
	if err != nil || cmd.Start() != nil {
		f.Fatal("cannot start the command", err)
	}
	var notices []string
	for lines := bufio.NewScanner(said); lines.Scan(); {
		notices = append(notices, lines.Text())
		if len(notices) == 1 {
			f.want(0, "", "", "set", "again0", "isOpen", "true")
		}
	}
	const want = "farm: loop again continues after round 2"
	if err := cmd.Wait(); err != nil || notices[0] != want || strings.Count(strings.Join(notices, "\n"), want) != 1 {
		f.Errorf("got %q and %v", notices, err)
	}
}
