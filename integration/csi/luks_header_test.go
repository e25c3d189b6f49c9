package csi

import (
	"os"

	"google.golang.org/grpc/codes"
)

// fakeCryptsetup counts the headers that it writes, and rejects every passphrase. So a staging ends
// before it needs the device mapper, and leaves the volume marked as being formatted.
const fakeCryptsetup = `#!/bin/sh
case $1 in
luksFormat)
	shift $(($# - 2))
	printf 'LUKS\272\276\0\1' | dd of="$1" conv=nocreat,notrunc,fsync && echo >> "$0.formats" ;;
luksDump) cat "$0.dump" ;;
*) exit 2 ;;
esac
`

func aLUKSHeaderOverwritesNothing(s *site, one, _ *host) {
	tools := s.t.TempDir()
	must(s.t, os.WriteFile(tools+"/cryptsetup", []byte(fakeCryptsetup), 0o700))
	must(s.t, os.WriteFile(tools+"/dmsetup", nil, 0o700))
	restart := func(env ...string) {
		one.plugin.kill()
		one.plugin.env = env
		one.plugin.start()
	}
	restart("PATH=" + tools + ":" + os.Getenv("PATH"))
	defer restart()

	v := s.encrypted("header", "block")
	s.patiently(v.create)
	v.on(one, v.attach)
	for _, step := range []struct{ name, dump, formats string }{
		{"a blank volume", "", "1"},
		{"a complete header", "\nKeyslots:\n  0: luks2\nTokens:", "1"},
		{"a header without a key", "\nKeyslots:\nTokens:", "2"},
	} {
		must(s.t, os.WriteFile(tools+"/cryptsetup.dump", []byte(step.dump), 0o600))
		refused(s.t, v.stage(one), codes.FailedPrecondition, "wrong key")
		if got := one.sh("wc -l < " + tools + "/cryptsetup.formats"); got != step.formats {
			s.t.Fatalf("%s: %s headers were written so far, want %s", step.name, got, step.formats)
		}
	}

	plain := s.volume("headless", "block", oneNode)
	s.patiently(plain.create)
	plain.bring(one)
	plain.write(one, 1, "data")
	plain.on(one, plain.unpublish, plain.unstage)
	headless := plain.withSecrets(v.secrets)
	headless.id = "luks:" + plain.id
	refused(s.t, headless.stage(one), codes.FailedPrecondition, "no LUKS header, but holds data")
	for _, w := range []*volume{v, plain} {
		w.take(one)
		s.patiently(w.remove)
	}
}
