package yaegi

import (
	"os"
	"runtime/debug"
	"strings"
	"testing"
)

func TestProbesPass(t *testing.T) {
	for _, p := range probes {
		if !p.passes() {
			t.Errorf("yaegi runs %s wrongly", p.subject)
		}
	}
}

func TestFailedProbeNamesTheRemedy(t *testing.T) {
	for _, body := range []string{"return false", "panic(1)", "return undefined"} {
		err := checkProbes([]probe{{"this code", body}})
		if err == nil || !strings.Contains(err.Error(), `runs this code wrongly; build farm again after "go get github.com/traefik/yaegi@v`) {
			t.Errorf("%s: got %v, want a refusal", body, err)
		}
	}
	goMod, err := os.ReadFile("../../../go.mod")
	if err != nil || !strings.Contains(string(goMod), modulePath+" "+goodVersion+"\n") {
		t.Errorf("the remedy names %s, which is not the version in go.mod (%v)", goodVersion, err)
	}
}

func TestDescribeYaegi(t *testing.T) {
	fork := &debug.Module{Path: "example.com/fork", Version: "v1.0.0"}
	for want, info := range map[string]*debug.BuildInfo{
		"a yaegi":                            nil,
		"yaegi v0.16.3":                      {Deps: []*debug.Module{fork, {Path: modulePath, Version: "v0.16.3"}}},
		"yaegi from example.com/fork v1.0.0": {Deps: []*debug.Module{{Path: modulePath, Version: goodVersion, Replace: fork}}},
	} {
		if got := describeYaegi(info); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
