package search

import "testing"

// HF-9.6
func TestEverySpellingFindsTheOthers(t *testing.T) {
	words := [][]string{
		{"Émile", "émile", "E\u0301mile", "e\u0301MILE"},
		{"emile", "EMILE"},
		{"ΟΔΟΣ", "οδος", "οδοσ"},
		{"İzmir", "I\u0307zmir", "izmir"},
		{"\u01f0an", "J\u030cAN"},
		{"\ud55c", "\u1112\u1161\u11ab"},
	}
	for i, queries := range words {
		for _, query := range queries {
			match := Matcher(query)
			for j, texts := range words {
				for _, text := range texts {
					if got := match("Users/" + text + "/1"); got != (i == j) {
						t.Errorf("%+q in %+q: got %v", query, text, got)
					}
				}
			}
		}
	}
}
