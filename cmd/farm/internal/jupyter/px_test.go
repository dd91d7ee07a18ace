package jupyter

import (
	"regexp"
	"strings"
	"testing"

	"farm/internal/testutil/tier"
)

func TestLoopOfANotebook(t *testing.T) {
	tier.Gate(t)
	c := open(t)
	c.run("%%px lo{0..1}\nimport \"farm\"\nn := 0")
	c.fails("%%px --rounds 0\nn++", "number of rounds")
	c.fails("%%px --rounds 4 --id lo\nm++", "undefined: m")
	const line = "%%px --rounds 4 --id lo --resume {} lo{0..1}"
	c.fails("%%px --rounds 4 --id lo\nn += 2 / (3 - farm.Round())", "divide by zero", "failed in round 3 of 4", line)
	c.run("%pull ns = n", "loop lo has not ended")
	c.run(line+"\nn += farm.Round()\nn", "[lo0] 10", "[lo1] 10", "ended after round 4")

	c.run("%%px\nn++")
	advice := c.fails("%undo", "cannot take back %%px").text()
	c.run(regexp.MustCompile(`%undo \S+ lo\{0..1\}`).FindString(advice), "restored 2 of 2")
	c.run("%%px --id look\nn", "[lo0] 10", "[lo1] 10")
	if text := c.fails("%%px --id look\nn--", "look").text(); strings.Contains(text, "--resume lo") {
		t.Errorf("the advice would complete the step with other code: %s", text)
	}

	c.fails("%%px --store-every 1m\nn++", "needs --rounds")
	const storing = "%%px --rounds 9 --store-every 1h0m0s --id rare"
	c.fails(storing+"\nn += 1 + 0/(5-farm.Round())", "failed in round 5 of 9", storing+" --resume {}")
	c.run(storing+" --resume {}\nn++\nn", "[lo0] 19", "[lo1] 19", "ended after round 9")

	c.fails("%%px --detach\nn++", "--detach needs --rounds")
	const waits = "\nfarm.Wait(n > 19)\nn"
	c.run("%%px --detach --rounds 2 --id later"+waits, "Loop later runs in the farm", "%%px --rounds 2 --id later lo{0..1}")
	c.run("%%px\nn++")
	c.run("%%px --rounds 2 --id later lo{0..1}"+waits, "[lo1] 20", "ended after round 2")
}

func TestNotebookSteersALoop(t *testing.T) {
	tier.Gate(t)
	c := open(t)
	c.run("%%px st{0..3}\nimport \"farm\"\ncoins, rate, last, since := 100, 0, 0, 0\nfunc Take(n int) { coins += n }")
	c.run("%%px --detach --rounds 1000000000 --store-every 1ms --id ring\nnames, me := farm.Group()\n" +
		"if rate != last { last, since = rate, farm.Round() }\nif rate > 3 { farm.VoteToStop() }\ncoins -= 10\n_ = farm.Send(names[(me+1)%4], \"Take\", 10)")
	c.run("rate := 0")
	for range 3 {
		c.run("rate++\n%push rate st{0..3}")
		c.run("%pull all = coins")
		c.run("all[0] + all[1] + all[2] + all[3]", "400")
		c.run("%pull rounds = since")
		c.run("rounds[0] == rounds[1] && rounds[1] == rounds[2] && rounds[2] == rounds[3]", "true")
	}
	c.run("rate++\n%push rate st{0..3}")
}
