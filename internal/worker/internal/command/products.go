package command

import (
	"bytes"
	"encoding/json"

	"farm/internal/agent"
	"farm/internal/base/memory/headroom"
	"farm/internal/command/argv"
	"farm/internal/work/mapjob"
	"farm/internal/worker/internal/outcome"
	"farm/internal/worker/internal/workdir"
)

// readProducts writes the standard input of a stage's command, and adds the files of the earlier
// jobs to the contents of its folder. It can be repeated.
//
// Standard input comes from the first job that gives the command its own item. Without such a job
// it has the results of all jobs, one after the other.
func (x *execution) readProducts(contents *workdir.Contents) error {
	a := x.attempt.Attempt
	x.stdin.Close()
	contents.Inherited, contents.Common = nil, nil
	for i, feed := range a.Assign.Feeds {
		files := &contents.Inherited
		if feed.Shared {
			files = &contents.Common
		}
		// All means that each input gets all products of that job, and not only its own item.
		want := agent.Wanted{Results: i == 0 || a.Assign.Feeds[0].All, Files: agent.WantsFiles(a, i)}
		err := x.Agent.EachProduct(x.ctx, a, i, want, func(p agent.Product) error {
			if p.Refusal != nil {
				return mapjob.InputError{TaskError: p.Refusal}
			}
			if p.Files != nil {
				*files = append(*files, mapjob.Files{Job: feed.Job, Position: p.Position, Bundle: p.Files})
			}
			if !want.Results {
				return nil
			}
			return x.writeInput(p)
		})
		if err != nil {
			return err
		}
	}
	return x.stdin.Flush()
}

// writeInput adds the output of a command to standard input, or the result of a function as one
// line of JSON.
func (x *execution) writeInput(p agent.Product) (err error) {
	if len(p.JSON) >= outcome.LargeResponse {
		if err := headroom.Check(int64(len(p.JSON))); err != nil {
			return err
		}
	}
	var text []byte
	if p.IsOutput {
		text, err = argv.DecodeOutput(p.JSON)
	} else {
		var line bytes.Buffer
		err = json.Compact(&line, p.JSON)
		text = append(line.Bytes(), '\n')
	}
	if err == nil {
		_, err = x.stdin.Write(text)
	}
	return err
}
