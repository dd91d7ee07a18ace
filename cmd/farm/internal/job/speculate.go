package job

import (
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"farm/internal/frontend/console"
	"farm/internal/work/kinds"
	"farm/internal/work/straggler"
	"farm/tasks"
)

func speculateFlag() cli.Flag {
	return &cli.BoolFlag{Name: "speculate", DefaultText: "only for cells",
		Usage: "give an input that runs much longer than the others a second attempt on an idle worker, and take the first result. " +
			"Two runs of one input must be able to work at the same time. --speculate=false turns it off"}
}

// speculateValue returns Map.Speculate for speculateFlag.
func speculateValue(c *cli.Context) *bool {
	if !c.IsSet("speculate") {
		return nil
	}
	return new(c.Bool("speculate"))
}

// notableExtraTime is the extra work from which a job of cells names it. Such a job speculates without being asked.
const notableExtraTime = time.Minute

// tellOfExtraWork tells the user about the second attempts of an inspected job.
func (a *actions) tellOfExtraWork(j *tasks.Job) {
	isNotable := j.Kind != string(kinds.Cell) || j.ExtraTime >= notableExtraTime
	if j.SecondAttempts > 0 && isNotable {
		a.io.Message("%s", extraWorkText(j))
	}
}

// extraWorkText describes the second attempts of a job, or returns "" if it has had none.
func extraWorkText(j *tasks.Job) string {
	if j.SecondAttempts == 0 {
		return ""
	}
	return fmt.Sprintf("%d second %s for slow inputs, of which %d finished first; the extra work took %s",
		j.SecondAttempts, console.Plural(int(j.SecondAttempts), "attempt"), j.SecondAttemptsWon, straggler.Rough(j.ExtraTime))
}
