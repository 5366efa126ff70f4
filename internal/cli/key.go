package cli

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/urfave/cli/v3"

	"queend/internal/cli/command"
	"queend/internal/cli/exit"
	"queend/internal/cli/offline"
	"queend/internal/config"
	"queend/internal/platform"
)

const keyRotateDescription = `Puts a new random key in front of the keys in FILE, the file that the broker's
QUEEN_ENCRYPTION_KEY_FILE names. After its next restart the broker encrypts with
the new key, and still decrypts with the old ones.

Stored data is not encrypted again, so the old keys stay in the file. Copy the file
to wherever you keep the key before you restart. No key is printed.`

func keyCommand(c *command.Console) *cli.Command {
	cmd := command.New(c, "key rotate", "FILE", "add a new encryption key to a key file", keyRotateDescription)
	var asJSON bool
	cmd.BoolFlag(&asJSON, "json", "print JSON")
	rotate := cmd.Action(1, 1, func() int {
		keys, err := rotateKey(cmd.Arg(0))
		switch {
		case err != nil:
			return c.Fail("key", err)
		case asJSON:
			command.PrintJSON(c.Stdout, map[string]any{"file": cmd.Arg(0), "keys": keys})
		default:
			c.Printf("%s now has a new key and %s; back it up, then restart the broker\n", command.Escape(cmd.Arg(0)), command.Count(keys-1, "old key"))
		}
		return exit.OK
	})
	return command.NewParent(c, "key", "rotate and check the encryption keys", "Works on the keys of encrypted queues.",
		rotate, offline.KeyCheckCommand(c))
}

// rotateKey replaces a key file atomically and durably, because a lost key loses every
// message that it encrypted. It returns the number of keys in the new file.
func rotateKey(path string) (keys int, err error) {
	// Renaming over a link would leave the file that it points to unchanged.
	if path, err = filepath.EvalSymlinks(path); err != nil {
		return 0, err
	}
	info, err := os.Stat(path)
	if err != nil {
		return 0, err
	}
	if !info.Mode().IsRegular() {
		return 0, fmt.Errorf("%q is not a regular file", path)
	}
	// The new file is also the lock that keeps two rotations from dropping each other's key.
	temp := path + ".new"
	f, err := os.OpenFile(temp, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return 0, fmt.Errorf("%q exists: another rotation is running, or was interrupted and left that file to be removed", temp)
	} else if err != nil {
		return 0, err
	}
	keys, err = writeRotated(f, path, info)
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(temp, path)
	}
	if err != nil {
		return 0, errors.Join(err, os.Remove(temp))
	}
	return keys, platform.SyncDir(filepath.Dir(path))
}

// writeRotated writes a new key and those in path to f. It gives f the owner and the
// permissions in info, because the broker often runs as another user.
func writeRotated(f *os.File, path string, info fs.FileInfo) (keys int, err error) {
	old, err := config.ReadKeyFile(path)
	if err != nil {
		return 0, err
	}
	fresh := make([]byte, len(old[0]))
	rand.Read(fresh)
	text := hex.EncodeToString(fresh)
	for _, key := range old {
		text += "," + hex.EncodeToString(key)
	}
	if err := errors.Join(platform.CopyOwner(f, info), f.Chmod(info.Mode().Perm())); err != nil {
		return 0, err
	}
	if _, err := f.WriteString(text + "\n"); err != nil {
		return 0, err
	}
	return len(old) + 1, f.Sync()
}
