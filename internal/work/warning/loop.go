package warning

import (
	"cmp"
	"fmt"
)

// UnfinishedLoop returns the warning for whoever reads or copies a namespace in the middle of a
// loop's round. All readers use it: get, gather, a fork, an export and the restore of one
// namespace.
//
// storedRounds has, by ID, the last stored round of each loop with --store-every. remedy tells how
// to get consistent values; without one, the warning advises waiting. The loop can also have
// failed, which the callers do not know.
func UnfinishedLoop(id string, storedRounds map[string]int, remedy string) string {
	remedy = cmp.Or(remedy, fmt.Sprintf(`"farm task wait %s" waits for it, or shows its failure`, id))
	if round, ok := storedRounds[id]; ok { // a store can come before the reader's next request
		return fmt.Sprintf("warning: loop %s has not ended, and has last stored round %d, so the values are from that round or from later ones; %s",
			id, round, remedy)
	}
	return fmt.Sprintf("warning: loop %s has not ended, so the values can be from different rounds; %s", id, remedy)
}

// FilesGaveWay explains that the farm has removed the early files of a loop to free space. Nodes
// and clients use the same words.
func FilesGaveWay(loop string, round uint64) string {
	const format = "farm has removed the files that loop %s has created up to round %d, because its disks were low " +
		"and an earlier request had received these files: look for them in the folder of that request"
	return fmt.Sprintf(format, loop, round)
}
