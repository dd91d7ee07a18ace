package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// job is the same work for farm and for a peer, as scripts for sh. In them, $farm is the path of
// the farm command. Their output goes to the file "got".
type job struct {
	title          string
	prepare, check string // run before and after each measurement
	farm           string
	peerName, peer string
	nodes          nodeKind
}

const numbers = `seq 1000000 >numbers
echo 'func Square(n int) int { return n * n }; var total int; func Add(n int) int { total += n; return total }' >square.go
cat >pool.py <<END
import multiprocessing, sys

def square(n):
    return n * n

if __name__ == "__main__":
    with multiprocessing.Pool() as pool:
        squares = pool.map(square, [int(line) for line in open("numbers")])
    print(sum(squares) if sys.argv[1:] else "\n".join(map(str, squares)))
END`

const records = `seq 200000 | sed 's/.*/{"id":&,"tags":{"a":true,"b":"x"}}/' >records.jsonl
cat >count.go <<END
package main

type Record struct {
	ID   int
	Tags map[string]any
}

func Count(r *Record) map[string]int { return map[string]int{"id": r.ID, "tags": len(r.Tags)} }
END
mkdir -p count
echo 'module count; go 1.26' | tr ';' '\n' >count/go.mod
{ cat count.go; echo 'func main() {}'; } >count/main.go
cat >count.py <<END
import json, multiprocessing

def count(line):
    r = json.loads(line)
    return json.dumps({"id": r["id"], "tags": len(r["tags"])})

if __name__ == "__main__":
    with multiprocessing.Pool() as pool:
        print("\n".join(pool.map(count, open("records.jsonl"))))
END`

const sameCounts = `test "$(tr -d ' ' <got | cksum)" = "$(seq 200000 | sed 's/.*/{"id":&,"tags":2}/' | cksum)"`

// newFiles returns a script that fills the folder "in" with files that no farm has stored.
func newFiles(count, size int) string {
	return fmt.Sprintf("rm -rf in out; mkdir -p in out/in; head -c %d /dev/urandom | split -b %d -a 4 - in/; sync", count*size, size)
}

const sameFiles = `test "$(cat in/* | cksum)" = "$(cat out/in/* | cksum)"`

var jobs = map[string]job{
	"map": {
		title:    "a map of a million numbers",
		prepare:  numbers,
		farm:     `"$farm" map --call Square --in numbers square.go`,
		peerName: "Python",
		peer:     "python3 pool.py",
		check:    `awk '$1 != NR * NR { wrong = 1 } END { exit wrong || NR != 1000000 }' got`,
	},
	"fold": {
		title:    "a map of a million numbers with a fold",
		prepare:  numbers,
		farm:     `"$farm" map --call Square --fold sum:Add --in numbers square.go`,
		peerName: "Python",
		peer:     "python3 pool.py sum",
		check:    "grep -x 333333833333500000 got",
	},
	"records": {
		title:    "a map of 200,000 records",
		prepare:  records,
		farm:     `"$farm" map --call Count --in records.jsonl count.go`,
		peerName: "Python",
		peer:     "python3 count.py",
		check:    sameCounts,
	},
	"program": {
		title:    "a map of 200,000 records with a compiled program",
		prepare:  records + "\n" + `test -z "$farm" || head -1 records.jsonl | "$farm" map --call Count ./count`,
		farm:     `"$farm" map --call Count --in records.jsonl ./count`,
		peerName: "Python",
		peer:     "python3 count.py",
		check:    sameCounts,
	},
	"commands": {
		title:    "2,000 short commands",
		prepare:  "seq 2000 >numbers",
		farm:     `"$farm" run --in numbers -- /bin/echo {}`,
		peerName: "GNU parallel",
		peer:     "parallel -k /bin/echo <numbers",
		check:    "cmp numbers got",
	},
	"here": {
		title:    "1,000 files of 4 KiB with --here",
		prepare:  newFiles(1000, 4<<10),
		farm:     `"$farm" run --here --files 'in/*' -- cp {} out/{}`,
		peerName: "GNU parallel",
		peer:     "parallel cp {} out/{} ::: in/*",
		check:    sameFiles,
	},
	"small": {
		title:    "1,000 files of 4 KiB, in and out",
		prepare:  newFiles(1000, 4<<10),
		farm:     `"$farm" run --files 'in/*' --out-dir out -- cp {} {}.2`,
		peerName: "GNU parallel",
		peer:     "parallel cp {} out/{} ::: in/*; sync",
		check:    sameFiles,
	},
	"large": {
		title:    "256 MiB of input files, on nodes that share no files",
		nodes:    separateNodes,
		prepare:  newFiles(4, 64<<20),
		farm:     `"$farm" run --files 'in/*' -- wc -c {}`,
		peerName: "three synced copies",
		peer:     "for n in 1 2 3; do cat in/* >out/$n; done; sync; wc -c in/*",
		check:    `test "$(grep -c '67108864 in/' got)" = 4`,
	},
	"files": {
		title:    "1 GiB of files in, and 1 GiB out",
		prepare:  "rm -rf .farm; " + newFiles(16, 64<<20),
		farm:     `"$farm" run --files 'in/*' --out-dir out -- dd status=none bs=1M conv=swab if={} of={/}`,
		peerName: "GNU parallel",
		peer:     "parallel dd status=none bs=1M conv=swab if={} of=out/{/} ::: in/*; sync",
		check:    `for f in in/*; do dd status=none bs=1M conv=swab if=$f | cmp - out/${f#in/}; done; rm -rf in out`,
		nodes:    ownNodes,
	},
	"start": {
		title:    "100 times farm version",
		farm:     `for n in $(seq 100); do "$farm" version; done`,
		peerName: "go version",
		peer:     "for n in $(seq 100); do go version; done",
		check:    "test -s got",
	},
}

// contender runs a job in a folder of its own.
type contender struct {
	build
	dir, script string
}

func (s *settings) compareJob(ctx context.Context, j job) error {
	var contenders []contender
	for i, farm := range s.farms {
		c := contender{farm, filepath.Join(s.dir, fmt.Sprint(i)), j.farm}
		if err := os.Mkdir(c.dir, 0o700); err != nil {
			return err
		}
		contenders = append(contenders, c)
		nodes, err := c.startNodes(ctx, j.nodes)
		defer stop(nodes...)
		if err != nil {
			return err
		}
	}
	contenders = append(contenders, contender{build{name: j.peerName}, s.dir, j.peer})
	t := newTable(j.title, "seconds", "processor seconds", "MiB written", "MiB left")
	for range s.rounds {
		for _, c := range contenders {
			if err := c.measure(ctx, j, t); err != nil {
				return err
			}
		}
		slices.Reverse(contenders[:len(contenders)-1]) // so that each farm follows the peer as often
	}
	return t.print()
}

// settleTime follows each measurement, so that the figures include the writing of the nodes' state.
const settleTime = 1500 * time.Millisecond

// measure runs the job once, and adds its figures to the table. They include all processes, also
// idle nodes.
func (c contender) measure(ctx context.Context, j job, t *table) error {
	if err := c.shell(ctx, j.prepare); err != nil {
		return err
	}
	stored := c.storedMebibytes(ctx, j)
	before, begun := usageOf(os.Getpid()), time.Now()
	if err := c.shell(ctx, "exec >got; "+c.script); err != nil {
		return err
	}
	took := time.Since(begun)
	time.Sleep(settleTime)
	after := usageOf(os.Getpid())
	t.add(c.name, took.Seconds(), after.seconds-before.seconds, after.mebibytes-before.mebibytes, c.storedMebibytes(ctx, j)-stored)
	if err := c.shell(ctx, j.check); err != nil {
		return fmt.Errorf("the result of %s is wrong: %w", c.name, err)
	}
	return nil
}

// storedMebibytes returns the space that the contender's farm takes. A file with several links
// counts once.
func (c contender) storedMebibytes(ctx context.Context, j job) float64 {
	out, _ := command(ctx, c.dir, "du", "-sk", j.nodes.folder()).Output() // a peer has no farm, and files of running nodes can vanish
	number, _, _ := strings.Cut(string(out), "\t")
	kibibytes, _ := strconv.ParseFloat(number, 64)
	return kibibytes / 1024
}

func (c contender) shell(ctx context.Context, script string) error {
	cmd := command(ctx, c.dir, "sh", "-ec", script)
	cmd.Env = append(cmd.Env, "farm="+c.path)
	_, err := output(cmd)
	return err
}
