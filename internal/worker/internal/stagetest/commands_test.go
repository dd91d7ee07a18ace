package stagetest

import (
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"

	"farm/tasks"
)

func TestStandardInput(t *testing.T) {
	u := use(t)
	a := u.run(shell(`printf 'a%s\377\n' {}`), 1, 2)
	b := u.run(shell(`echo b{}`), 1, 2)
	cat := tasks.Map{Command: []string{"cat"}}
	u.want(u.run(from(cat, a)), "a1\xff\n", "a2\xff\n")
	u.want(u.run(from(shell("cat /dev/stdin"), b)), "b1\n", "b2\n")
	u.want(u.run(from(cat, b, a)), "b1\n", "b2\n")
	u.want(u.run(fromAll(cat, b, a)), "b1\nb2\na1\xff\na2\xff\n")
	u.want(u.run(fromAll(from(cat, b), a)), "b1\n", "b2\n")
	u.want(u.run(fromAll(shell("echo {}; cat"), b), "x", "y"), "x\nb1\nb2\n", "y\nb1\nb2\n")
	u.want(u.run(from(cat, u.run(shell("true {}"), 1))), "")
	u.want(u.run(fromAll(cat, u.run(u.cell("Pair"), 1, 2))), "[10,1]\n[20,2]\n")

	after := shell("cat; echo {}")
	after.After = []string{a.id}
	u.want(u.run(after, 7), "7\n")
}

func TestStandardInputHere(t *testing.T) {
	u := use(t)
	t.Chdir(t.TempDir())
	first, second := shell("echo {} | tee {}.txt"), shell("cat - {}.txt")
	first.Here, second.Here = true, true
	u.want(u.run(from(second, u.run(first, 1, 2))), "1\n1\n", "2\n2\n")
}

// Only the files that a stage has created or changed are its product.
func TestInheritedFiles(t *testing.T) {
	u := use(t)
	a := u.run(shell("mkdir -p d empty; for f in kept edited moved removed d/{}; do echo {} > $f; done; chmod +x kept"), 1)
	b := u.run(from(shell("test -x kept -a -d empty && echo more >> edited && mv moved renamed && rm removed && cat d/1"), a))
	u.want(b, "1\n")
	created := files{}
	for _, err := range u.JobResultsWith(t.Context(), b.id, tasks.ResultOptions{EachFile: created}) {
		u.must(err)
	}
	if !maps.Equal(created, files{"edited": "1\nmore\n", "renamed": "1\n"}) {
		t.Errorf("the stage has created %q", created)
	}
	u.want(u.run(from(shell("ls"), b)), "edited\nrenamed\n")
}

func TestFilesOfSeveralInputs(t *testing.T) {
	u := use(t)
	a := u.run(shell("mkdir out; echo a{} > out/a{}"), 1, 2)
	b := u.run(shell("mkdir out; echo b{} > out/b{}"), 1, 2)
	cat := shell("cat out/*")
	u.want(u.run(from(cat, a, b)), "a1\nb1\n", "a2\nb2\n")
	u.want(u.run(fromAll(cat, a, b)), "a1\na2\nb1\nb2\n")
	u.want(u.run(fromAll(from(cat, a, b), a)), "a1\na2\nb1\n", "a1\na2\nb2\n")
	// A run never sees what the one before has done to the files that both get.
	spoil := shell("cat out/*; echo {} >> out/a1; rm out/a2")
	u.want(u.run(fromAll(spoil, a), 1, 2, 3), "a1\na2\n", "a1\na2\n", "a1\na2\n")
}

func TestFilesWithOneName(t *testing.T) {
	u := use(t)
	a := u.run(shell("echo same > log; true {}"), 1, 2)
	u.want(u.run(fromAll(shell("cat log"), a)), "same\n")
	logging := shell("echo {} | tee log")
	different := u.run(logging, 1, 2)
	u.want(u.run(fromAll(shell("cat"), different)), fmt.Sprintf(`limit: both input 0 of job %s and input 1 of job %[1]s have created "log"…--keep-files=false…`, different.id))
	logging.DiscardFiles = true
	u.want(u.run(fromAll(shell("cat; ls"), u.run(logging, 1, 2))), "1\n2\n")
	folder := u.run(shell("mkdir log; touch log/{}"), 1, 2)
	u.want(u.run(from(shell("true"), a, folder)), `…have created "log"…`, `…have created "log"…`)

	t.Chdir(t.TempDir())
	attaching := from(shell("cat log"), a)
	attaching.Shared = map[string]string{"log": "log"}
	u.must(os.WriteFile("log", []byte("same\n"), 0o666))
	u.want(u.run(attaching), "same\n", "same\n")
	u.must(os.WriteFile("log", []byte("mine\n"), 0o666))
	u.want(u.run(attaching), `…input 0 …has sent another file of that name…`, `…input 1 …has sent another file of that name…`)
}

func TestManyAndLargeProductsForCommands(t *testing.T) {
	u := use(t)
	const count = 100_000
	var want strings.Builder
	for i := range count {
		fmt.Fprintln(&want, 2*i)
	}
	u.want(u.run(fromAll(shell("cat"), u.run(u.cell("Double"), numbers(count)...))), want.String())

	batch := u.cell("Repeat")
	batch.Chunk = 3
	large := u.run(batch, 1, 2, 3)
	u.want(u.run(from(shell("tail -c 4"), large)), "01\"\n", "02\"\n", "03\"\n")
	copied := u.run(from(shell("cat"), large))
	u.want(u.run(fromAll(shell("wc -c"), copied)), "…3000009\n")
}
