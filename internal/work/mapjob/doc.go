// Package mapjob has the rules of a job of "farm map" that clients, the leader and workers share:
// the size of a batch and when it yields, and what a stage of a pipeline gets from an earlier job.
//
// It only reads and builds messages of the API, and keeps no state.
package mapjob
