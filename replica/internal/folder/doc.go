// Package folder is the data folder of a node: its identity, its lock and its free space. It also
// verifies a folder, and fills one from a backup. It never opens a network connection.
package folder
