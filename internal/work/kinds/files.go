package kinds

import "fmt"

// DefaultFilesAdvice follows the failure of a task whose files farm cannot keep by default.
const DefaultFilesAdvice = "write scratch files into $TMPDIR, or discard all created files with --keep-files=false (DiscardFiles)"

// NoRoomForFiles describes created files that do not fit into the space for the files that farm
// keeps by default.
func NoRoomForFiles(bytes, room uint64) string {
	return fmt.Sprintf(`the created files have %d bytes, but only %d are left for files that farm keeps by default ("farm job remove" frees space)`, bytes, room)
}
