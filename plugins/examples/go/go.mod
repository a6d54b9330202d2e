module labels

go 1.24
