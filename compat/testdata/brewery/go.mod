module example.test/brewery

go 1.26
