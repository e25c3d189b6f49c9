package setup

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"clade/cluster/mesh"
	"clade/membership"
)

// TestOnlyTheFirstOfBlankPeersCreatesACluster tries every combination of answers on every machine.
func TestOnlyTheFirstOfBlankPeersCreatesACluster(t *testing.T) {
	peers := []string{"a", "b", "c"}
	kinds := map[rune]peerAnswer{
		'B': {applicant: &mesh.Applicant{Peers: peers}},
		'D': {applicant: &mesh.Applicant{Peers: peers, NotBlank: "data"}},
		'L': {applicant: &mesh.Applicant{Peers: []string{"b", "a", "c"}}},
		'S': {err: errors.New("silent")},
		'M': {cluster: membership.UUID{1}},
		'O': {cluster: membership.UUID{2}},
	}
	const letters, n = "BDLSMO", 6
	for number := range n * n * n {
		word := fmt.Sprintf("%c%c%c", letters[number%n], letters[number/n%n], letters[number/n/n])
		answers := make([]peerAnswer, len(peers))
		for i, letter := range word {
			answers[i] = kinds[letter]
			answers[i].key = membership.PublicKey{byte(i)}
		}
		oneCluster := strings.Contains(word, "M") != strings.Contains(word, "O")
		for self := range byte(len(peers) + 1) { // the last machine is not listed
			members, err := decide(answers, peers, membership.PublicKey{self})
			creates := err == nil && len(members) == 0
			if creates != (word == "BBB" && self == 0) || (len(members) > 0) != oneCluster {
				t.Errorf("%s on machine %d: %q, %v", word, self, members, err)
			}
		}
	}
}

func TestAMachineWaitsForAnUnambiguousAnswerFromDNS(t *testing.T) {
	for own, waits := range map[string]bool{
		"":                              true,
		"n1:7770 n2:7770 n3:7770":       true,
		"10.0.0.1:7770 n2:7770":         true,
		"localhost:7770 localhost:7771": false,
		"127.0.0.1:7770 127.0.0.2:7770": false,
	} {
		if _, err := onlyPeer(strings.Fields(own)); err == nil || Temporary(err) != waits {
			t.Errorf("%q: %v", own, err)
		}
	}
}
