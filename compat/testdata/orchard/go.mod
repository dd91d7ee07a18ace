module example.test/orchard

go 1.26
