// Package stagetest has only tests. They run pipelines on a real node, and check what commands,
// programs, cells and handlers get from the jobs before them.
package stagetest
