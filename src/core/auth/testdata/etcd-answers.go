// Runs random changes of users and roles on etcd's own store of accounts, and prints them with what it decides.
package main

import (
	"bufio"
	"bytes"
	"fmt"
	"math/rand"
	"os"
	"path/filepath"
	"sort"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/auth"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/schema"
)

const keys = "abcdefgh"

var out = bufio.NewWriter(os.Stdout)
var random *rand.Rand

func pick(text string) string { return string(text[random.Intn(len(text))]) }

func shown(key []byte) string {
	if bytes.Equal(key, []byte{0}) {
		return "*"
	}
	if len(key) == 0 {
		return "-"
	}
	return string(key)
}

func end(text string) []byte {
	switch text {
	case "*":
		return []byte{0}
	case "-":
		return nil
	}
	return []byte(text)
}

func texts(perms []*authpb.Permission) []string {
	all := make([]string, len(perms))
	for i, perm := range perms {
		all[i] = strconv.Itoa(int(perm.PermType)) + shown(perm.Key) + shown(perm.RangeEnd)
	}
	return all
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func result(err error) string {
	if err == nil {
		return "ok"
	}
	return "refused"
}

// One bit for each key and each end of a range, first the highest of each hexadecimal digit.
func rights(store auth.AuthStore, user string, permitted func(*auth.AuthInfo, []byte, []byte) error) string {
	info := &auth.AuthInfo{Username: user, Revision: store.Revision()}
	digits, bits, n := "", 0, 0
	for _, key := range keys {
		for _, last := range keys + "*-" {
			bits *= 2
			if permitted(info, []byte(string(key)), end(string(last))) == nil {
				bits++
			}
			if n++; n%4 == 0 {
				digits += strconv.FormatInt(int64(bits), 16)
				bits = 0
			}
		}
	}
	return digits
}

// world seed changes size
func world(dir string, seed int64, changes int, roles int, ends string) {
	lg := zap.NewNop()
	be := backend.NewDefaultBackend(lg, filepath.Join(dir, strconv.FormatInt(seed, 10)))
	defer be.Close()
	tokens, err := auth.NewTokenProvider(lg, "simple", func(uint64) <-chan struct{} { return nil }, time.Hour)
	must(err)
	accounts := schema.NewAuthBackend(lg, be)
	store := auth.NewAuthStore(lg, accounts, tokens, 4)
	defer store.Close()
	random = rand.New(rand.NewSource(seed))
	fmt.Fprintln(out, "world", seed)
	_, err = store.UserAdd(&pb.AuthUserAddRequest{Name: "root", Options: &authpb.UserAddOptions{NoPassword: true}})
	must(err)
	_, err = store.UserGrantRole(&pb.AuthUserGrantRoleRequest{User: "root", Role: "root"})
	must(err)
	_, err = store.UserAdd(&pb.AuthUserAddRequest{Name: "u", Options: &authpb.UserAddOptions{NoPassword: true}})
	must(err)
	must(store.AuthEnable())
	for i := 0; i < changes; i++ {
		role := "r" + strconv.Itoa(random.Intn(roles))
		first, last := pick(keys), pick(ends)
		for last <= first && last >= "a" && random.Intn(12) > 0 {
			last = pick(ends)
		}
		typ := authpb.Permission_Type(random.Intn(3))
		switch dice := random.Intn(40); {
		case dice < 1:
			// Old versions took empty keys, and ranges that are turned around.
			perms := make([]*authpb.Permission, 1+random.Intn(5))
			for i := range perms {
				perms[i] = &authpb.Permission{PermType: typ, Key: end(pick(keys + "-")), RangeEnd: end(pick(ends))}
			}
			sort.SliceStable(perms, func(i, j int) bool { return bytes.Compare(perms[i].Key, perms[j].Key) < 0 })
			tx := accounts.BatchTx()
			tx.Lock()
			tx.UnsafePutRole(&authpb.Role{Name: []byte(role), KeyPermission: perms})
			tx.Unlock()
			_, err = store.UserChangePassword(&pb.AuthUserChangePasswordRequest{Name: "u"})
			fmt.Fprintln(out, "store", role, strings.Join(texts(perms), ","), result(err))
		case dice < 2:
			_, err = store.RoleAdd(&pb.AuthRoleAddRequest{Name: role})
			fmt.Fprintln(out, "add", role, result(err))
		case dice < 5:
			_, err = store.UserGrantRole(&pb.AuthUserGrantRoleRequest{User: "u", Role: role})
			fmt.Fprintln(out, "give", role, result(err))
		case dice < 6:
			_, err = store.UserRevokeRole(&pb.AuthUserRevokeRoleRequest{Name: "u", Role: role})
			fmt.Fprintln(out, "take", role, result(err))
		case dice < 9:
			_, err = store.RoleRevokePermission(&pb.AuthRoleRevokePermissionRequest{Role: role, Key: []byte(first), RangeEnd: end(last)})
			fmt.Fprintln(out, "revoke", role, first, last, result(err))
		default:
			perm := &authpb.Permission{PermType: typ, Key: []byte(first), RangeEnd: end(last)}
			_, err = store.RoleGrantPermission(&pb.AuthRoleGrantPermissionRequest{Name: role, Perm: perm})
			fmt.Fprintln(out, "grant", role, int(typ), first, last, result(err))
		}
		if random.Intn(4) == 0 {
			fmt.Fprintln(out, "may", rights(store, "u", store.IsRangePermitted), rights(store, "u", store.IsDeleteRangePermitted))
		}
		if i%25 == 24 {
			if got, err := store.RoleGet(&pb.AuthRoleGetRequest{Role: role}); err == nil {
				all := append([]string{strconv.FormatUint(store.Revision(), 10)}, texts(got.Perm)...)
				fmt.Fprintln(out, "role", role, strings.Join(all, " "))
			}
		}
	}
}

type pair struct{ key, place int }
type pairs []pair

func (p pairs) Len() int           { return len(p) }
func (p pairs) Less(i, j int) bool { return p[i].key < p[j].key }
func (p pairs) Swap(i, j int)      { p[i], p[j] = p[j], p[i] }

// Prints numbers and the places that they had before sorting.
func sorted(n int) {
	list := make(pairs, n)
	shape, different := random.Intn(6), 1+random.Intn(n)
	for i := range list {
		key := random.Intn(different)
		switch {
		case shape == 0:
			key = i * different / n
		case shape == 1:
			key = (n - i) * different / n
		case shape == 2 && random.Intn(8) > 0:
			key = i * different / n
		case shape == 3 && i < n-1:
			key = i * different / n
		}
		list[i] = pair{key, i}
	}
	before := make([]string, n)
	for i, one := range list {
		before[i] = strconv.Itoa(one.key)
	}
	sort.Sort(list)
	after := make([]string, n)
	for i, one := range list {
		after[i] = strconv.Itoa(one.place)
	}
	fmt.Fprintln(out, "sort", strings.Join(before, ","), strings.Join(after, ","))
}

func main() {
	worlds, err := strconv.Atoi(os.Args[1])
	must(err)
	dir, err := os.MkdirTemp("", "accounts")
	must(err)
	defer os.RemoveAll(dir)
	defer out.Flush()
	for seed := 1; seed <= worlds; seed++ {
		// Few roles get many permissions each.
		world(dir, int64(seed), 250, 1+seed%4, []string{keys + keys + keys + "*-", "*-bcdefghcdefgh", "bcdefgh-"}[seed%3])
	}
	random = rand.New(rand.NewSource(0))
	for i := 0; i < worlds*20; i++ {
		sorted(1 + random.Intn(20+i%130))
	}
}
