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

// readProducts prepares a command in a pipeline. It writes the results of the earlier jobs to the
// command's standard input, and adds their files to the contents of its folder. It can be repeated.
//
// Each feed of the task names one earlier job. If the first feed gives the command the product at
// its own position, standard input has only that result. If it gives those of a group, or all
// products, standard input has the results of all such feeds, one after the other.
func (ex *execution) readProducts(contents *workdir.Contents) error {
	attempt := ex.attempt.Attempt
	ex.stdin.Close() // discards what an earlier call has written
	contents.Inherited, contents.Common = nil, nil
	for i, feed := range attempt.Assign.Feeds {
		files := &contents.Inherited
		if feed.Shared {
			files = &contents.Common
		}
		first := attempt.Assign.Feeds[0]
		want := agent.Wanted{Results: i == 0 || (first.All && feed.Grouped == first.Grouped), Files: agent.WantsFiles(attempt, i)}
		err := ex.Agent.EachProduct(ex.ctx, attempt, i, want, func(product agent.Product) error {
			if product.Refusal != nil {
				return mapjob.InputError{TaskError: product.Refusal}
			}
			*files = append(*files, product.Files...)
			if !want.Results {
				return nil
			}
			return ex.writeInput(product)
		})
		if err != nil {
			return err
		}
	}
	return ex.stdin.Flush()
}

// writeInput adds the output of a command to standard input, or the result of a function as one
// line of JSON.
func (ex *execution) writeInput(p agent.Product) (err error) {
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
		_, err = ex.stdin.Write(text)
	}
	return err
}
