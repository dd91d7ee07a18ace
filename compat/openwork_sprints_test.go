package compat

import (
	"slices"
	"strings"
)

// ring is the code of two namespaces that send each other the number of the round. Their hashes depend on
// the order of these messages. The ID of a message shows whether it was a task, which descends from a part.
const ring = `import ("farm"; "fmt"; "strings")
var n, hash int
var inMemory bool
func Round() {
	names, me := farm.Group()
	n++
	farm.Send(names[1-me], "Take", n)
	farm.Send(names[0], "Take", n+me)
}
func Take(x int) {
	hash = (hash*31 + x) % 1000003
	inMemory = inMemory || strings.Contains(farm.TaskID(), "/m")
}
func Result() string { return fmt.Sprint(hash, " ", inMemory) }`

// The results of the first namespace after 12 rounds.
const (
	ringInTheLog = `"483312 false"`
	ringInMemory = `"483312 true"`
)

func startRing(m *mixed, id string, flags ...string) {
	m.mustRun(slices.Concat([]string{"exec", "--detach", "--id", id, "--rounds", "12", "--store-every", "1h"}, flags, []string{id + "{0..1}", "Round()"})...)
}

func ringResult(m *mixed, id string) string {
	m.mustRun("task", "wait", id)
	return m.valueOf(id+"0", "Result()")
}

func beginRing(m *mixed, name string) {
	id := name + "-ring"
	m.mustRun("exec", id+"{0..1}", ring)
	m.holdBack(id + "0")
	startRing(m, id)
}

func finishRing(m *mixed, name string) string {
	m.must(m.ResumeQueue(m.ctx, name+"-ring0"))
	return ringResult(m, name+"-ring")
}

func runRingOnOldWorker(m *mixed, name string) string {
	id, join := name+"-oldring", strings.Join(m.nodes.Addrs(), ",")
	m.mustRun("exec", id+"{0..1}", ring)
	defer startWorker(m.t, m.prepare(m.old, "worker", "--join", join, "--name", id, "--label", "for="+id))()
	startRing(m, id, "--label", "for="+id)
	return ringResult(m, id)
}
