package place

import (
	"fmt"
	"strings"
	"testing"
)

// nodes parses text such as "a/z1 b/z2*2 c!gone". Each name may have a zone, a weight and a state,
// which default to "", 1 and usable.
func nodes(t *testing.T, text string) (all []Node) {
	t.Helper()
	for _, f := range strings.Fields(text) {
		n := Node{Weight: 1}
		f, state, _ := strings.Cut(f, "!")
		state, n.Brief = strings.CutPrefix(state, "briefly")
		f, weight, _ := strings.Cut(f, "*")
		n.ID, n.Zone, _ = strings.Cut(f, "/")
		if weight != "" {
			n.Weight = int(weight[0] - '0')
		}
		switch state {
		case "":
		case "new":
			n.New = true
		case "noroom":
			n.NoRoom = true
		case "away":
			n.State = Away
		case "gone":
			n.State = Gone
		case "leaving":
			n.State = Leaving
		default:
			t.Fatalf("no state %q", state)
		}
		all = append(all, n)
	}
	return all
}

// shards parses text such as "a,b,c a!busy a!stuck b@a a,b^b": each shard's nodes, its voters, and
// the nodes that did not get their replica in time.
func shards(text string) (all []Shard) {
	for _, f := range strings.Fields(text) {
		f, slow, _ := strings.Cut(f, "^")
		f, voters, changes := strings.Cut(f, "@")
		f, state, busy := strings.Cut(f, "!")
		s := Shard{Nodes: strings.Split(f, ","), Busy: busy, Stuck: state == "stuck", Slow: strings.FieldsFunc(slow, func(r rune) bool { return r == ',' })}
		if changes {
			s.Voters = strings.Split(voters, ",")
		}
		all = append(all, s)
	}
	return all
}

// Each rule is tested on the smallest cluster that shows it. Where possible, shard 0 is marked busy
// so that it does not interfere.
func TestNext(t *testing.T) {
	for _, c := range []struct {
		name          string
		nodes, shards string
		replicas      int    // zero means 3
		moves         int    // zero means 9
		want          string // "shard:nodes why" for each move, separated by |
	}{
		{name: "nothing to do", nodes: "a b c", shards: "a,b,c b,a,c c,a,b"},
		{name: "no nodes", shards: "a,b,c"},
		{name: "no shards", nodes: "a b c"},
		{name: "one replica on two nodes", nodes: "a b", shards: "a b a b"},
		{name: "even if all are on one", nodes: "a b", shards: "a a a a"},
		{name: "three on three", nodes: "a b c", shards: "a", want: "0:a,c,b grows from 1 to 3 replicas"},
		{name: "not two while the third is away", nodes: "a b c!away", shards: "a"},
		{name: "a fourth makes none even", nodes: "a b c d", shards: "a,b,c"},
		{name: "the system shard has five", nodes: "a b c d e", shards: "a,b,c", want: "0:a,b,c,d,e grows from 3 to 5 replicas"},
		{name: "but not where one is enough", nodes: "a b c d e", shards: "a", replicas: 1},
		{name: "others have what is asked for", nodes: "a b c d e", shards: "a,b,c,d,e!busy b,c,d"},
		{name: "an even layout gets one more", nodes: "a b c", shards: "a,b", want: "0:a,b,c grows from 2 to 3 replicas"},
		{name: "or one fewer", nodes: "a b", shards: "a,b", want: "0:a shrinks from 2 to 1 replicas"},
		{name: "a lower goal", nodes: "a b c", shards: "a,b,c", replicas: 1, want: "0:a shrinks from 3 to 1 replicas"},

		{name: "new nodes are better than none", nodes: "a!leaving b!new c!new d!new", shards: "a", want: "0:d,a,c grows from 1 to 3 replicas"},
		{name: "but no majority beside one that is sound", nodes: "a b!new c!new", shards: "a"},
		{name: "nor where only one of two is new", nodes: "a b c!new", shards: "a"},
		{name: "but no fourth and fifth", nodes: "a b c d!new e!new", shards: "a,b,c"},
		{name: "and nothing is taken from others for them", nodes: "a/x b/x c/x d/y!new", shards: "a,b,c a,c,b a,b,c b,a,c b,a,c b,c,a c,b,a c,a,b c,a,b"},
		{name: "what is lost goes to an old one first", nodes: "a b c!gone d!new e!new f", shards: "a,b,c", want: "0:a,b,f node c is gone"},
		{name: "else to a new one", nodes: "a b c!gone d!new", shards: "a,b,c", want: "0:a,b,d node c is gone"},
		{name: "one whose disk is nearly full gets none", nodes: "a b c!gone d!noroom e", shards: "a,b,c", want: "0:a,b,e node c is gone"},
		{name: "also if there is no other", nodes: "a b c!gone d!noroom", shards: "a,b,c"},
		{name: "nor for the sake of balance", nodes: "a b c d!noroom", shards: "a,b,c a,c,b a,b,c b,a,c b,a,c b,c,a c,b,a c,a,b c,a,b"},

		{name: "lost before it voted", nodes: "a!leaving b!gone c", shards: "b@a", want: "0:c node b is gone"},
		{name: "the last voter does not come back before it went", nodes: "a b!gone", shards: "b@a"},
		{name: "one of several does", nodes: "a b c d!gone", shards: "a,b,d@a,b,c", want: "0:a,b,c node d is gone"},
		{name: "two lost before they voted", nodes: "a b!gone c!gone d e", shards: "a,b,c@a", want: "0:a,c,d node b is gone"},
		{name: "new ones do not take their places", nodes: "a b!gone c!gone d!new e!new", shards: "a,b,c@a"},
		{name: "two lost that voted", nodes: "a b!gone c!gone d e", shards: "a,b,c@a,b,c"},

		{name: "a node is gone", nodes: "a b c!gone d", shards: "a,b,c", want: "0:a,b,d node c is gone"},
		{name: "a node nobody knows", nodes: "a b d", shards: "a,b,c", want: "0:a,b,d node c is gone"},
		{name: "the first is gone", nodes: "a!gone b c d", shards: "a,b,c", want: "0:b,c,d node a is gone"},
		{name: "a node leaves", nodes: "a b c!leaving d", shards: "a,b,c", want: "0:a,b,d node c leaves"},
		{name: "gone before leaving, one at a time", nodes: "a!leaving b c!gone d e", shards: "a,b,c", want: "0:b,a,d node c is gone"},
		{name: "an away node is waited for", nodes: "a b c!away d", shards: "a,b,c"},
		{name: "but not while another leaves, which is needed until then", nodes: "a!away b!leaving c d", shards: "c,a,b", want: "0:c,b,d node a is away while another leaves"},
		{name: "nor while it may only be restarting", nodes: "a!brieflyaway b!leaving c d", shards: "c,a,b"},
		{name: "and gets nothing", nodes: "a b c!gone d!away", shards: "a,b,c"},
		{name: "no majority, no move", nodes: "a b!gone c!gone d e", shards: "a,b,c"},
		{name: "no majority while one is away", nodes: "a b!away c!gone d e", shards: "a,b,c"},
		{name: "a dead node is no reason to have one copy", nodes: "a b c!gone", shards: "a,b,c"},
		{name: "but another goes first", nodes: "a!gone b c", shards: "a,b,c", want: "0:b,a,c node a is gone"},
		{name: "a drain is", nodes: "a b!leaving c!leaving", shards: "a,b,c", want: "0:a shrinks from 3 to 1 replicas"},
		{name: "but not down to one that is away", nodes: "a!away b!leaving c!leaving", shards: "a,b,c"},
		{name: "one that is dead is replaced, also beside one that leaves", nodes: "a!leaving b c!gone d", shards: "a,b,c", want: "0:b,a,d node c is gone"},
		{name: "a single one that leaves gets company first", nodes: "a!leaving b c d", shards: "a", want: "0:d,a,c grows from 1 to 3 replicas"},
		{name: "or a successor", nodes: "a!leaving b", shards: "a", want: "0:b node a leaves"},

		{name: "a node that cannot get it is as good as gone", nodes: "a b c!gone d e", shards: "a,b,d!stuck@a,b,c^d", want: "0:a,b,e node d did not catch up"},
		{name: "and waited for if there is no other", nodes: "a b c!gone d", shards: "a,b,d!stuck@a,b,c^d"},
		{name: "of two that it grows by, the other stays", nodes: "a b c d", shards: "a,b,c!stuck@a^b", want: "0:a,c,d node b did not catch up"},
		{name: "the only one goes elsewhere alone", nodes: "a!leaving b!away c d", shards: "b!stuck@a^b", want: "0:d node b did not catch up"},
		{name: "but not to a new one beside the only voter", nodes: "a b c d!new", shards: "a,b,c!stuck@a^b"},
		{name: "a former one goes before one that could not get it", nodes: "a b c d e", shards: "a,b,d!stuck@a,b,c^d,e", want: "0:a,b,c node d did not catch up"},
		{name: "else that is tried again", nodes: "a b c!gone d e", shards: "a,b,d!stuck@a,b,c^d,e", want: "0:a,b,e node d did not catch up"},
		{name: "but not for the sake of balance", nodes: "a b c d", shards: "a,b,c^d a,c,b^d a,b,c^d b,a,c^d b,a,c^d b,c,a^d c,b,a^d c,a,b^d c,a,b^d"},

		{name: "another zone", nodes: "a/x b/x c/y d/z", shards: "a,c,b", want: `0:c,b,d balance: another zone than "x"`},
		{name: "a new replica in the free zone", nodes: "a/x b/y c/y!gone d/x e/y f/z", shards: "a,b,c,d,e!busy a,b,c", want: "1:a,b,f node c is gone"},
		{name: "no zone free", nodes: "a/x b/x c/y", shards: "a,c,b"},
		{name: "a node without a zone is no new zone", nodes: "a/x b/x c/y d", shards: "a,c,b"},
		{name: "owners spread", nodes: "a b c", shards: "a,b,c a,b,c a,b,c", want: "1:b,a,c balance: preferred owners"},
		{name: "by weight", nodes: "a*8 b c", shards: "a,b,c a,c,b a,c,b a,b,c a,b,c"},
		{name: "successors spread", nodes: "a*9 b c", shards: "a,b,c a,b,c a,b,c", want: "1:a,c,b balance: successors"},
		{name: "successors spread by weight", nodes: "a*9 b*2 c", shards: "a,b,c a,b,c a,c,b a,c,b", want: "2:a,b,c balance: successors"},
		{name: "the successor has the least work", nodes: "a b c", shards: "a,b,c b,c,a c,a,b", want: "1:b,a,c balance: successors"},
		{name: "successors wait for a busy shard", nodes: "a*9 b c", shards: "a,b,c!busy a,b,c a,b,c"},
		{name: "load spreads where one is asked for", nodes: "a b", shards: "a a a!busy", replicas: 1, want: "1:b balance: from node a to b"},

		{name: "busy shards are left alone", nodes: "a b c!gone d", shards: "a,b,c!busy"},
		{name: "and count", nodes: "a b c!gone d", shards: "a,b,c!busy a,b,c", moves: 1},
		{name: "but not those that are busy for long", nodes: "a b c!gone d", shards: "a,b,c!stuck a,b,c", moves: 1, want: "1:a,b,d node c is gone"},
		{name: "fewest healthy first", nodes: "a b!away c!gone d e f", shards: "a,d,e,f,c!busy a,b,c,d,e a,d,c", replicas: 5, moves: 2, want: "2:d,a,f node c is gone"},
		{name: "replacing before growth", nodes: "a b c!gone d", shards: "a!busy a a,b,c", moves: 2, want: "2:b,a,d node c is gone"},
		{name: "growth before balance", nodes: "a b c", shards: "a,b,c a,b,c a,b,c a,b,c a", moves: 1, want: "4:c,a,b grows from 1 to 3 replicas"},
	} {
		in := Input{Replicas: c.replicas, Nodes: nodes(t, c.nodes), Shards: shards(c.shards), Moves: c.moves}
		if in.Replicas == 0 {
			in.Replicas = 3
		}
		if in.Moves == 0 {
			in.Moves = 9
		}
		got := Next(in)
		if err := check(in, got); err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
		var text []string
		for _, m := range got {
			text = append(text, fmt.Sprintf("%d:%s %s", m.Shard, strings.Join(m.Nodes, ","), m.Why))
		}
		if got := strings.Join(text, "|"); got != c.want {
			t.Errorf("%s: nodes %s, shards %s: got %q, want %q", c.name, c.nodes, c.shards, got, c.want)
		}
	}
}
