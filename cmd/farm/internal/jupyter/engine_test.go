package jupyter

import (
	"testing"

	"farm/internal/testutil/tier"
)

func TestEngineSettingInANotebook(t *testing.T) {
	tier.Nightly(t)
	f := sharedFarm(t)
	old := open(t)
	old.run("%ns setting-old")
	old.run("xs := []int{1, 2}\nfunc double(x int) int { return 2 * x }")

	c := openNotebookOn(t, "test.ipynb", append(f.env(), "FARM_ENGINE=yaegi")...)
	c.run("%ns setting-new")
	c.run("xs := []int{1, 2}\nfunc double(x int) int { return 2 * x }")
	c.fails("%map ys = double xs", "in a kernel without FARM_ENGINE")
	c.run("%%px setting-px,setting-old\nn := 1")
	for name, want := range map[string]string{"setting-new": "yaegi", "setting-px": "yaegi", "setting-old": "ssa"} {
		if got := must(f.Namespace(name).Show(t.Context()))(t).Engine; got != want {
			t.Errorf("%s has the engine %s, want %s", name, got, want)
		}
	}

	c.run("%ns setting-old")
	c.run("%map ys = double xs")
	c.shows("ys[0] + ys[1]", "6")
}
