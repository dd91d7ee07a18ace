module example.test/apiary

go 1.26
