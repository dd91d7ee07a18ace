package warning

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestNoStoredTextAdvisesAChangeOfASelection(t *testing.T) {
	stored, err := os.ReadFile("../../../scheduler/testdata/storedtext/texts.golden")
	if err != nil {
		t.Fatal(err)
	}
	advice := regexp.MustCompile(`\b(retry|cancel|remove) (the |all |some )?tasks|farm task (retry|cancel|remove) --`)
	if !advice.Match(stored) {
		t.Fatal("the pattern misses the advice of the releases")
	}
	for text := range strings.Lines(string(stored)) {
		if shown := WithSafeAdvice(text); advice.MatchString(shown) {
			t.Errorf("users read %s", shown)
		}
	}
}
