package jupyter

import (
	"testing"

	"farm/internal/testutil/tier"
	"farm/tasks"
)

func TestMapFollowsJobs(t *testing.T) {
	tier.Gate(t)
	c, f := open(t), sharedFarm(t)
	const source = "type Reading struct{ N int }\nfunc Read(n int) Reading { return Reading{12 / n} }"
	earlier := func(inputs ...int) string {
		return must(f.Map(tasks.Map{Source: source, Call: "Read"}, tasks.Values(inputs)).Submit(t.Context()))(t).ID
	}
	good, bad := earlier(1, 2, 3), earlier(1, 0)
	c.run(`type Row struct{ N int }
type Other struct{ M int }
offset, list := 100, []Row{{5}}
func shift(r Row) int { return r.N + offset }
func share(r Row, all []Row) int { return r.N * len(all) }
func count(all []Row) int { return len(all) }
func other(o Other) int { return o.M }`)
	c.run("%map --from " + good + " shifted = shift")
	c.shows("shifted[0] == 112 && shifted[1] == 106 && shifted[2] == 104", "true")
	c.run("%map --from " + good + " --from-all " + good + " shares = share")
	c.shows("shares[2]", "12")
	c.run("%map --from-all " + good + " counts = count")
	c.shows("counts[0]", "3")
	c.run("%map --after " + good + " shifted = shift list")
	c.shows("shifted[0]", "105")
	c.fails("%map --from "+good+" wrong = other", "do not fit other", "field M")
	c.fails("%map --from "+good+" wrong = shift list", "either a list, or --from")
	for range 2 { // the second cell retries the pipeline
		c.fails("%map --from "+bad+" wrong = shift", "job "+bad+" has no result for 0", "divide by zero")
	}
}
