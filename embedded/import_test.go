package embedded_test

import (
	"flag"
	"log"
	"os"
	"testing"

	"farm/embedded"
	"farm/internal/testutil/tier"
	"farm/tasks"
)

// A variable of the program that needs its environment. The process of a cell would end here.
var _ = func() bool {
	if os.Getenv("FARM_CONTEXT_CHILD") != "" {
		log.Fatal("DATABASE_URL is not set")
	}
	return true
}()

// flagsAtStart is the number of flags that the imported packages have defined.
var flagsAtStart = func() (n int) {
	flag.VisitAll(func(*flag.Flag) { n++ })
	return n
}()

func TestProgramIsNotInitializedForCells(t *testing.T) {
	tier.Gate(t)
	i, err := open(t, t.TempDir(), embedded.Options{}).Client().Run(t.Context(), tasks.Task{Source: "6*7"})
	if err != nil || string(i.Value) != "42" {
		t.Errorf("%+v, %v", i, err)
	}
}

func TestImportLeavesLogAndFlagsAlone(t *testing.T) {
	if _, toFile := log.Writer().(*os.File); !toFile || log.Flags() != log.LstdFlags || log.Prefix() != "" {
		t.Errorf("package log writes to %T, with the flags %d and the prefix %q", log.Writer(), log.Flags(), log.Prefix())
	}
	if flagsAtStart != 0 {
		t.Errorf("the imports define %d flags", flagsAtStart)
	}
}
