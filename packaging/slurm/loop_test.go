package slurm

import (
	"os"
	"strconv"
	"strings"
)

// slowStore is a program whose rounds fit into a drain of two seconds, and whose stores do not.
const slowStore = `package counter

import "time"

type Ballast struct {
	Byte byte ` + "`farm:\"binary\"`" + `
}

func (b *Ballast) MarshalBinary() ([]byte, error) {
	time.Sleep(3 * time.Second)
	return []byte{b.Byte}, nil
}

func (b *Ballast) UnmarshalBinary(data []byte) error {
	b.Byte = data[0]
	return nil
}

type Counter struct {
	N       int
	Ballast Ballast
}

func (c *Counter) Step() {
	c.N++
	c.Ballast.Byte = 1 // the zero value needs no MarshalBinary
	time.Sleep(500 * time.Millisecond)
}
`

// A store takes longer than an allocation drains, so the loop must judge by its own pace. The
// rounds are short, because a loop stores each round that outlasts a drain. Each allocation lasts a
// minute.
func testLoopThroughAllocations(u user) {
	addr := u.dev()
	u.start(`exec farm worker --slurm "-J $JOB -c 2 -t 1" --allocations 1 --allow programs --drain-timeout 2s --log-level warn`)
	u.sh("mkdir counter")
	u.must(os.WriteFile(u.folder+"/counter/counter.go", []byte(slowStore), 0o644))
	// This client runs as root, which has the caches of Go.
	u.run("env", "FARM_ADDR="+addr, "FARM_TOKEN_FILE="+u.folder+"/.farm/secret", u.dir+"/farm", "submit", "--id", "night", "--detach",
		"--rounds", "1000", "--store-every", "1h", "--ns", "c{0..1}", "--call", "Counter.Step", u.folder+"/counter")
	show := func(field string) int {
		number, _ := strconv.Atoi(strings.TrimSpace(u.sh("farm task show -o '{{." + field + "}}' night"))) // 0 if it is left out
		return number
	}
	for allocation := 1; allocation <= 3; allocation++ {
		u.await("a store interval in allocation "+strconv.Itoa(allocation), func() bool {
			return len(u.jobs("all", "%A")) >= allocation && show("running_round") > show("done")+2
		})
		reached := show("running_round")
		u.await("its store", func() bool { return show("done") >= reached })
	}
	u.sh("farm task cancel night; farm task wait night || true")
	done := strconv.Itoa(show("done"))
	if got := u.sh("farm get 'c{0..1}' N"); show("losses") != 0 || got != "c0: "+done+"\nc1: "+done+"\n" {
		u.Errorf("the namespaces have %q, and the loop is:\n%s", got, u.sh("farm task show night"))
	}
}

// The rounds of this loop are no tasks, so nothing waits in a queue. But it has three namespaces
// without a slot.
func testLoopGetsAllocations(u user) {
	u.dev()
	u.start("exec farm worker --slots 1")
	u.sh(`farm exec 'c{0..3}' 'import "time"; n := 0'`)
	u.sh(`farm exec --id wide --detach --rounds 1000000 --store-every 1h 'c{0..3}' 'n++; time.Sleep(20 * time.Millisecond)'`)
	u.await("rounds without tasks", func() bool { return u.sh("farm task show -o '{{gt .running_round 9}}' wide || true") == "true\n" })
	// No allocation begins, so the loop has no reason for a store, whose tasks would wait.
	u.start(`exec farm worker --slurm "-J $JOB -c 2 --begin now+1hour" --allocations 5`)
	u.await("a second allocation", func() bool { return len(u.jobs("pending", "%A")) >= 2 })
	u.sh("farm task cancel wide; farm task wait wide || true")
}
