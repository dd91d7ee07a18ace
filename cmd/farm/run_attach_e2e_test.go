package main

import "testing"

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
