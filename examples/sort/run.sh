#!/bin/sh
# Sorts 10,006 shuffled numbers in eight namespaces, and writes them to sorted.txt.
#
#   FARM   the farm command; default: farm. Use an absolute path or a command in PATH.
set -eu
FARM=${FARM:-farm}

seq 10006 | awk '{print $1 * 7919 % 10007}' | "$FARM" scatter 'sort{0..7}' keys -
"$FARM" exec 'sort{0..7}' - <<'EOF'
import ("farm"; "sort")

const sampleSize = 16

var samples, mine []int

func Sample(some []int) { samples = append(samples, some...) }
func Take(some []int)   { mine = append(mine, some...) }

// announce gives every part the same few keys of this part.
func announce() {
	names, _ := farm.Group()
	for _, name := range names {
		farm.Send(name, "Sample", keys[:sampleSize])
	}
}

// shuffle sends each key to the part that owns its range of the samples.
func shuffle() {
	names, _ := farm.Group()
	sort.Ints(samples)
	buckets := make([][]int, len(names))
	for _, key := range keys {
		owner := sort.SearchInts(samples[1:], key) / sampleSize
		buckets[owner] = append(buckets[owner], key)
	}
	for i, bucket := range buckets {
		farm.Send(names[i], "Take", bucket)
	}
}
EOF

"$FARM" exec 'sort{0..7}' 'announce()'
"$FARM" exec 'sort{0..7}' 'shuffle()'
"$FARM" exec 'sort{0..7}' 'sort.Ints(mine)'
"$FARM" gather --lines 'sort{0..7}' mine >sorted.txt
seq 10006 | cmp - sorted.txt
echo "sorted.txt has all 10006 keys in order"
