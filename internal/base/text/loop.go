package text

import "fmt"

// FilesGaveWay describes the gap in the files of a loop. Nodes and clients use the same words.
func FilesGaveWay(loop string, round uint64) string {
	const format = "farm has removed the files that loop %s has created up to round %d, because its disks were low " +
		"and an earlier request had received these files: look for them in the folder of that request"
	return fmt.Sprintf(format, loop, round)
}
