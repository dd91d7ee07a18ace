package gobuild

import (
	"testing"

	"farm/internal/testutil/tier"
)

func TestProgramsHaveJSONv2(t *testing.T) {
	tier.Gate(t)
	dir := tree{"go.mod": goMod, "a.go": "package main\n\nimport _ \"encoding/json/jsontext\"\n\nfunc main() {}\n"}.write(t, t.TempDir())
	for _, experiments := range []string{"nojsonv2", "none", "nogreenteagc,nojsonv2"} {
		t.Setenv("GOEXPERIMENT", experiments)
		if _, err := load(t, dir).run(t.Context(), invocation{verb: "list", arch: hostArch, args: []string{"-deps", "."}}); err != nil {
			t.Errorf("GOEXPERIMENT=%s: %v", experiments, err)
		}
	}
}
