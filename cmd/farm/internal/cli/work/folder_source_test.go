package work

import (
	"strings"
	"testing"
)

func TestCellsPointToPrograms(t *testing.T) {
	err := Source{Text: "import \"os\"\nf, err := os.Open(\"x\")\nf.Close()"}.check(nil)
	if err == nil || !strings.Contains(err.Error(), programAdviceSuffix) {
		t.Errorf("the refusal lacks the words that Folder.Fold hides: %v", err)
	}
}
