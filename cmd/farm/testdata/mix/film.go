package mix

import (
	"fmt"
	"os"

	"farm"
)

// Film is like Round, but sometimes writes the hash to a file. The rounds of member 1 also have a surprise.
func (m *Mix) Film() error {
	m.Round()
	_, me := farm.Group()
	round := farm.Round()
	every := map[int]int{1: 12, 3: 47}[me]
	if every == 0 || round%every != 0 {
		return nil
	}
	return os.WriteFile(fmt.Sprint("frame-", round), fmt.Append(nil, m.Hash), 0o644)
}
