# Paths of the JSON gateway, in the form that describes HTTP rules beside the .proto files (google.api.Service).
type: google.api.Service
config_version: 3
http:
  rules:
    - { selector: etcdserverpb.KV.Range, post: /v3/kv/range, body: '*' }
    - { selector: etcdserverpb.KV.Put, post: /v3/kv/put, body: '*' }
    - { selector: etcdserverpb.KV.DeleteRange, post: /v3/kv/deleterange, body: '*' }
    - { selector: etcdserverpb.KV.Txn, post: /v3/kv/txn, body: '*' }
    - { selector: etcdserverpb.KV.Compact, post: /v3/kv/compaction, body: '*' }
    - { selector: etcdserverpb.Watch.Watch, post: /v3/watch, body: '*' }
    - { selector: etcdserverpb.Lease.LeaseGrant, post: /v3/lease/grant, body: '*' }
    - selector: etcdserverpb.Lease.LeaseRevoke
      post: /v3/lease/revoke
      body: '*'
      additional_bindings: [{ post: /v3/kv/lease/revoke, body: '*' }]
    - { selector: etcdserverpb.Lease.LeaseKeepAlive, post: /v3/lease/keepalive, body: '*' }
    - selector: etcdserverpb.Lease.LeaseTimeToLive
      post: /v3/lease/timetolive
      body: '*'
      additional_bindings: [{ post: /v3/kv/lease/timetolive, body: '*' }]
    - selector: etcdserverpb.Lease.LeaseLeases
      post: /v3/lease/leases
      body: '*'
      additional_bindings: [{ post: /v3/kv/lease/leases, body: '*' }]
    - { selector: etcdserverpb.Cluster.MemberAdd, post: /v3/cluster/member/add, body: '*' }
    - { selector: etcdserverpb.Cluster.MemberRemove, post: /v3/cluster/member/remove, body: '*' }
    - { selector: etcdserverpb.Cluster.MemberUpdate, post: /v3/cluster/member/update, body: '*' }
    - { selector: etcdserverpb.Cluster.MemberList, post: /v3/cluster/member/list, body: '*' }
    - { selector: etcdserverpb.Cluster.MemberPromote, post: /v3/cluster/member/promote, body: '*' }
    - { selector: etcdserverpb.Maintenance.Alarm, post: /v3/maintenance/alarm, body: '*' }
    - { selector: etcdserverpb.Maintenance.Status, post: /v3/maintenance/status, body: '*' }
    - { selector: etcdserverpb.Maintenance.Defragment, post: /v3/maintenance/defragment, body: '*' }
    - { selector: etcdserverpb.Maintenance.Hash, post: /v3/maintenance/hash, body: '*' }
    - { selector: etcdserverpb.Maintenance.HashKV, post: /v3/maintenance/hashkv, body: '*' }
    - { selector: etcdserverpb.Maintenance.Snapshot, post: /v3/maintenance/snapshot, body: '*' }
    - { selector: etcdserverpb.Maintenance.MoveLeader, post: /v3/maintenance/transfer-leadership, body: '*' }
    - { selector: etcdserverpb.Maintenance.Downgrade, post: /v3/maintenance/downgrade, body: '*' }
    - { selector: etcdserverpb.Auth.AuthEnable, post: /v3/auth/enable, body: '*' }
    - { selector: etcdserverpb.Auth.AuthDisable, post: /v3/auth/disable, body: '*' }
    - { selector: etcdserverpb.Auth.AuthStatus, post: /v3/auth/status, body: '*' }
    - { selector: etcdserverpb.Auth.Authenticate, post: /v3/auth/authenticate, body: '*' }
    - { selector: etcdserverpb.Auth.UserAdd, post: /v3/auth/user/add, body: '*' }
    - { selector: etcdserverpb.Auth.UserGet, post: /v3/auth/user/get, body: '*' }
    - { selector: etcdserverpb.Auth.UserList, post: /v3/auth/user/list, body: '*' }
    - { selector: etcdserverpb.Auth.UserDelete, post: /v3/auth/user/delete, body: '*' }
    - { selector: etcdserverpb.Auth.UserChangePassword, post: /v3/auth/user/changepw, body: '*' }
    - { selector: etcdserverpb.Auth.UserGrantRole, post: /v3/auth/user/grant, body: '*' }
    - { selector: etcdserverpb.Auth.UserRevokeRole, post: /v3/auth/user/revoke, body: '*' }
    - { selector: etcdserverpb.Auth.RoleAdd, post: /v3/auth/role/add, body: '*' }
    - { selector: etcdserverpb.Auth.RoleGet, post: /v3/auth/role/get, body: '*' }
    - { selector: etcdserverpb.Auth.RoleList, post: /v3/auth/role/list, body: '*' }
    - { selector: etcdserverpb.Auth.RoleDelete, post: /v3/auth/role/delete, body: '*' }
    - { selector: etcdserverpb.Auth.RoleGrantPermission, post: /v3/auth/role/grant, body: '*' }
    - { selector: etcdserverpb.Auth.RoleRevokePermission, post: /v3/auth/role/revoke, body: '*' }
    - { selector: v3lockpb.Lock.Lock, post: /v3/lock/lock, body: '*' }
    - { selector: v3lockpb.Lock.Unlock, post: /v3/lock/unlock, body: '*' }
    - { selector: v3electionpb.Election.Campaign, post: /v3/election/campaign, body: '*' }
    - { selector: v3electionpb.Election.Proclaim, post: /v3/election/proclaim, body: '*' }
    - { selector: v3electionpb.Election.Leader, post: /v3/election/leader, body: '*' }
    - { selector: v3electionpb.Election.Observe, post: /v3/election/observe, body: '*' }
    - { selector: v3electionpb.Election.Resign, post: /v3/election/resign, body: '*' }
    - { selector: quoratepb.Inspect.Usage, post: /v3/quorate/usage, body: '*' }
    - { selector: quoratepb.Inspect.Keys, post: /v3/quorate/keys, body: '*' }
    - { selector: quoratepb.Inspect.History, post: /v3/quorate/history, body: '*' }
    - { selector: quoratepb.Inspect.Activity, post: /v3/quorate/activity, body: '*' }
