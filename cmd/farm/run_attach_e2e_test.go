package main

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func (f commandFarm) testAttach(t *testing.T) {
	writeTree(t, f.dir, map[string]string{
		"attach/a.x.bam": "A", "attach/a.x.bam.bai": "a", "attach/[b],c.bam": "B", "attach/[b],c.bam.bai": "b", "attach/b,c.bam.bai": "other",
		"attach/a/1": "1", "attach/a/deep/2": "2", "attach/[b],c/3": "3",
		"attach.csv":  "id,r1,r2\none,attach/a/1,attach/a/deep/2\ntwo,attach/a.x.bam,attach/a/1\n",
		"lacking.csv": "id,r1,r2\none,attach/a/1,attach/a/1\ntwo,attach/none,\n",
	})
	const list = "echo $(find . -type f | sort) #"
	for flags, want := range map[string]string{
		"--files attach/*.bam --attach {}.bai":               "./attach/[b],c.bam ./attach/[b],c.bam.bai\n./attach/a.x.bam ./attach/a.x.bam.bai\n",
		"--files attach/*.bam --attach {..}":                 "./attach/[b],c.bam ./attach/[b],c/3\n./attach/a.x.bam ./attach/a/1 ./attach/a/deep/2\n",
		"--files attach/*.bam --attach {.}.{bam,bam.*}":      "./attach/[b],c.bam ./attach/[b],c.bam.bai\n./attach/a.x.bam ./attach/a.x.bam.bai\n",
		"--files " + f.dir + "/attach/*.bam --attach {}.b?i": "./[b],c.bam ./[b],c.bam.bai\n./a.x.bam ./a.x.bam.bai\n",
		"--in attach.csv --attach {r1} --attach {r2}":        "./attach/a/1 ./attach/a/deep/2\n./attach/a.x.bam ./attach/a/1\n",
	} {
		f.run(t, "", "run "+flags+" -- sh -c", list).prints(t, want)
	}
	f.run(t, "id,r1\nx,attach/a/1\n", "run --attach {r1} -- sh -c", `cat attach/*/1; echo "$0"`, "{id}").prints(t, "1x\n")
	f.run(t, "attach/a.x.bam\n", "run --attach {} -- cat").prints(t, "A")
	for flags, want := range map[string]string{
		"--in lacking.csv --attach {r1}":         `input 1 (the 2nd): --attach {r1}: there is no file "attach/none"`,
		"--in lacking.csv --attach {r2}":         "the value of {r2} is empty",
		"--in lacking.csv --attach {r3}":         `no column "r3"`,
		"--files attach/*.bam --attach {}.*.tbi": "no file matches",
		"--files attach/*.bam --attach {#}":      "position",
		"--files attach/*.bam --attach " + f.dir: "leads outside",
	} {
		f.run(t, "", "run --id lacking "+flags+" -- true").has(t, exitUsage, want)
	}
	f.run(t, "", "job show lacking").has(t, exitFailed)
}

func (f commandFarm) testAttributes(t *testing.T) {
	age := func(hours int, name string, mode fs.FileMode) {
		writeAged(t, f.dir, hours, map[string]string{"aged/" + name: name})
		if err := os.Chmod(filepath.Join(f.dir, "aged", name), mode); err != nil {
			t.Fatal(err)
		}
	}
	age(1, "a", 0o600)
	age(3, "a.1", 0o664)
	age(2, "a.2", 0o750)
	age(1, "shared/x", 0o644)
	age(2, "shared/y", 0o640)
	const script = `ls -lt aged/a* aged/shared/* | awk '{print substr($1, 1, 10), $NF}'; echo more >>{}; chmod 640 {}.1
		touch -t 200301010000 b; touch -t 200101010000 c; touch -t 200201010000 d; chmod 711 d`
	run := func(flags string) commandResult {
		return f.run(t, "", "run --files aged/a --attach {}.* --file aged/shared=aged/shared --out-dir aged/out "+flags+" --shell --", script)
	}
	const want = "-rw------- aged/a\n-rwxr-x--- aged/a.2\n-rw-rw-r-- aged/a.1\n-rw-r--r-- aged/shared/x\n-rw-r----- aged/shared/y\n"
	run("--id aged").prints(t, want)
	stat := func(name string) fs.FileInfo {
		info, err := os.Stat(filepath.Join(f.dir, "aged/out", name))
		if err != nil {
			t.Fatal(err)
		}
		return info
	}
	for name, mode := range map[string]fs.FileMode{"aged/a": 0o600, "aged/a.1": 0o640, "d": 0o711} {
		if got := stat(name).Mode(); got != mode {
			t.Errorf("%s has the mode %v, want %v", name, got, mode)
		}
	}
	if names := []string{"c", "d", "b", "aged/a"}; !slices.IsSortedFunc(names, func(a, b string) int { return cmp.Or(stat(a).ModTime().Compare(stat(b).ModTime()), -1) }) {
		t.Errorf("the times of %q are not in this order", names)
	}
	age(0, "a", 0o600) // the order stays
	run("--id aged").prints(t, want)
	run("--reuse").has(t, 0, "reused 1 input")
	age(9, "a", 0o600)
	run("--id aged").has(t, exitRefused, "different input files")
	run("--reuse").has(t, 0, "reused 0 inputs")
}

func (f commandFarm) testOutFolders(t *testing.T) {
	writeTree(t, f.dir, map[string]string{"prepared/small/old": "", "prepared/by id/1/old": "", "prepared/unnamed/old": ""})
	run := func(flags, script string) commandResult {
		return f.run(t, "", "run --grid n=1 "+flags+" --shell --", script)
	}
	run("--out-dir prepared", `echo a >small/{n}; ls . small`).prints(t, ".:\nsmall\n\nsmall:\n1\n")
	wantFile(t, filepath.Join(f.dir, "prepared/small/1"), "a\n")
	f.run(t, "by id/1\n", "run --out-dir prepared -- touch {}/new").has(t, 0, "wrote 1 file ")
	run("--out-dir prepared", `echo a >missing/{n}`).has(t, exitFailed, "missing")
	run("--out-dir prepared", `mkdir small && echo b >small/{n}`).has(t, 0, "wrote 1 file ")
	run("--out-dir twice", `echo a >twice/{n}`).has(t, 0, "twice/twice/", "wrote 1 file ")
	// A tool that creates its folder, and one that needs it, both run again.
	writeTree(t, f.dir, map[string]string{"creates.sh": `mkdir "$2" && touch "$2/file"`, "needs.sh": `touch "$2/file"`})
	tool := func(script, folder string) commandResult {
		return f.run(t, "", "run --out-dir prepared --file "+script+" -- sh "+script+" -o "+folder)
	}
	tool("needs.sh", "forgotten").has(t, exitFailed, "forgotten")
	writeTree(t, f.dir, map[string]string{"prepared/forgotten/README": ""})
	for range 2 {
		tool("creates.sh", "made").has(t, 0, "wrote 1 file ")
		tool("creates.sh", "slash/").has(t, 0, "wrote 1 file ")
		tool("needs.sh", "made").has(t, 0, "wrote 1 file ")
		tool("needs.sh", "forgotten").has(t, 0, "wrote 1 file ")
	}
	tool("creates.sh", "small").has(t, exitFailed, "begun with the folder small")
	// A tool that skips its work, and a script that goes on after a failed line, succeed but are
	// told the cause.
	writeTree(t, f.dir, map[string]string{"skips.sh": `test -d "$2" || sh creates.sh "$@"`})
	tool("skips.sh", "small").has(t, 0, `begun with the folder "small"`)
	run("", `touch $HOME/key; cat $TMPDIR/key; true`).has(t, 0, "HOME and TMPDIR are two folders")
	// A folder can be any word of a script that also reads from it. Two scripts of one shell are
	// two programs.
	for range 2 {
		for _, script := range []string{`sh creates.sh {n} plain && ls plain/file`, `touch plain/{n} && ls plain`} {
			f.run(t, "", "run --grid n=1 --out-dir prepared --file creates.sh -- sh -c", script).has(t, 0, "wrote 1 file ")
		}
	}
	// The first run creates a folder that the later ones then get.
	for _, flags := range []string{"--id grown", "--id grown", "--reuse"} {
		run("--out-dir grown "+flags, `install -D /dev/null sub/{n} && echo $FARM_JOB | tee sub/{n}`).prints(t, "grown\n")
	}
}
