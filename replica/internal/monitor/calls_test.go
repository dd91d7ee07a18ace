package monitor

import (
	"fmt"
	"testing"

	"farm/internal/chunk"
	"farm/internal/work/kinds"
	"farm/scheduler/record"
)

func TestMetricsOfCalls(t *testing.T) {
	program := []byte("program")
	hash := chunk.HashOf(program)
	executable := record.Executable{Arch: "amd64", Content: chunk.Manifest{Size: uint64(len(program)), Chunks: []chunk.Hash{hash}}}
	d := record.Deployment{Pattern: "acct-*", Needs: []string{"kind:program"}, Attached: &record.Attachments{Program: []record.Executable{executable}}}
	for i := range maxCountedMethods + 1 {
		d.Methods = append(d.Methods, fmt.Sprintf("A.M%03d", i))
	}
	o := newObserved(t)
	o.apply(0, &record.Upload{Hash: hash, Bytes: program}, &record.Deploy{Deployment: d},
		&record.WorkerUp{Worker: "w", Incarnation: 1, Slots: 1, Has: d.Needs})
	call := func(method string, status record.Status, cause string) {
		id := fmt.Sprint("t", o.state.Order)
		o.apply(0, &record.Submit{ID: id, Namespace: "acct-1", Kind: record.Run, Body: kinds.WithCallFirst(nil, method),
			Options: &record.TaskOptions{Work: "program", Needs: d.Needs}})
		c := report(id, 1, status, cause)
		c.Epoch = o.state.Task(id).Epoch
		o.apply(0, c)
	}
	for _, method := range d.Methods {
		call(method, record.Success, "")
	}
	call("A.M000", record.Failure, "error: declined")
	call("A.M000", record.Failure, "panic: no")
	const first = `{deployment="acct-*",method="A.M000"`
	o.expect(`calls_total`+first+`,result="succeeded"} 1`, `calls_total`+first+`,result="error"} 1`, `calls_total`+first+`,result="failed"} 1`,
		`call_run_seconds_sum`+first+`} 6`, `calls_total{deployment="(other)",method="(other)",result="succeeded"} 1`)

	o.apply(3601)
	call("A.M200", record.Success, "")
	o.expect(`calls_total{deployment="acct-*",method="A.M200",result="succeeded"} 1`, `call_run_seconds_sum`+first+`} `)
}
