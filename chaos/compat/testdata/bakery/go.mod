module example.test/bakery

go 1.26
