// Prints the blocks that encoding/pem finds in each text of a JSON list.
package main

import (
	"encoding/json"
	"encoding/pem"
	"fmt"
	"log"
	"os"
)

func main() {
	var texts []string
	if err := json.NewDecoder(os.Stdin).Decode(&texts); err != nil {
		log.Fatal(err)
	}
	found := make([]string, len(texts))
	for i, text := range texts {
		for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
			found[i] += fmt.Sprintf("%s %x;", block.Type, block.Bytes)
		}
	}
	if err := json.NewEncoder(os.Stdout).Encode(found); err != nil {
		log.Fatal(err)
	}
}
