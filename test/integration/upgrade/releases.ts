// Released commits whose data the current build must be able to open. Add a row for each new release, and a data directory
// in testdata/ when its format has changed. Fill its `member/reserve`, which is never read, with zeros: random bytes do
// not compress. Copy it with `cp -a --sparse=always`, and pack the copy with `tar --sparse` and brotli.

/** Responses of the release to a client, recorded with its data directory. */
export interface StoredValues {
  /** Newest revision. */
  readonly revision: number
  /** HashKV at `revision`. */
  readonly hash: number
  readonly compactRevision: number
  /** SHA-256 of `etcdctl get "" --prefix --rev=REVISION -w json | jq -cS 'del(.header)'`, by revision. */
  readonly contents: Readonly<Record<number, string>>
  /** Line of `etcdctl member list`. */
  readonly member: string
  readonly lease: { readonly id: string; readonly keys: readonly string[] }
  /** Given when authentication is on. */
  readonly authStore?: { readonly users: readonly string[]; readonly roles: readonly string[] }
}

interface Release {
  readonly commit: string
  /** Version of the data directory's format. */
  readonly dataVersion: number
  readonly stored: StoredValues
  /** Values of a second sample, `data-COMMIT-encrypted`, whose key file is `keys`. */
  readonly encrypted?: StoredValues
  /** Whether the samples include an archive of `quorate backup`. */
  readonly hasArchive: boolean
}

export const RELEASES: readonly Release[] = [
  {
    commit: '6d803db',
    dataVersion: 1,
    hasArchive: false,
    stored: {
      revision: 260,
      hash: 1218377865,
      compactRevision: 120,
      contents: {
        150: 'fe62553b6989dffa20f107abf4b6ccf0c0c6fd2d1040a41f1ed8d7e75515e2bb',
        260: 'd613f07c17659de7d78b500edf7cf51c235cc4e5cafc42453f834787231cfdef',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:27379, false',
      lease: { id: '3513a289b2820ee5', keys: ['leased/one'] },
    },
  },
  {
    commit: 'aa2450f',
    dataVersion: 1,
    hasArchive: true,
    stored: {
      revision: 217,
      hash: 1367765697,
      compactRevision: 100,
      contents: {
        180: '26dce4c9a9d3b59b519c18b98518abb4436d3b107bcaca8877d2bd8f47f09ffc',
        217: '0eac91d87adde6c48d8495828d7e786a048b72821e3dc5aa2064a971df163e83',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:27379, false',
      lease: { id: '3513a2a7a778f0b1', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
  },
  {
    commit: '235b9f2',
    dataVersion: 2,
    hasArchive: true,
    stored: {
      revision: 217,
      hash: 934369457,
      compactRevision: 100,
      contents: {
        180: '9a6aa19b4cb7ae8238de4240c3b5def1bea2c5722e27848c49750a648ee5f1c5',
        217: '8ab53738630015c1a61f7437e950d98048d305e4d869456373bda1f3dd1f457d',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2b02c2d6db1', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
    encrypted: {
      revision: 217,
      hash: 4207673008,
      compactRevision: 100,
      contents: {
        180: '5e0605581752cb8a3b7937ddab499ba8f9b607ecd601e3cea470bea031da9eb9',
        217: '5cd36a44f6edd7a9b724a2c0c177f95a6419a8f5322d5a788f6169b11c15b772',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2b02cb848b1', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
  },
  {
    commit: '4626e09',
    dataVersion: 2,
    hasArchive: true,
    stored: {
      revision: 217,
      hash: 4254053414,
      compactRevision: 100,
      contents: {
        180: '5685015bd756c8addd8717c88f0b166b34004de8a057de7eeeda82b117f76b47',
        217: '9e2ad3068bb0eeb169a88aa905ec54feff1305c26967d985f238c8d417e5f1ed',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2b6d0ee8da9', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
    encrypted: {
      revision: 217,
      hash: 563931544,
      compactRevision: 100,
      contents: {
        180: '50f2822fa25938d24d8e8695b41cd562035dc4207c3e65c8aa35a2e9d895147c',
        217: 'cb51d6b21cd0f9cc0abc34efd283006bd02c108988b59069715c7cb32dd1c064',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2b6d2e4f9a9', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
  },
  {
    commit: 'e527203',
    dataVersion: 2,
    hasArchive: true,
    stored: {
      revision: 217,
      hash: 153646438,
      compactRevision: 100,
      contents: {
        180: 'cdf061f753268c0c306b540e4519df5a788397010f8ee4f051f66d6b300afc0f',
        217: '68bc21175fe41d7d0a58a7d9e29ddffed4ff80594b19e450720921ab34566f85',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2c09dc8a5b1', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
    encrypted: {
      revision: 217,
      hash: 1548405355,
      compactRevision: 100,
      contents: {
        180: '932e8da4d6b3bdd087cb58a6bbbd07ba9ebbf1f692cbb7027f5a1303241bc5f7',
        217: '4b518b90a903e85d39c50e20e5726d23e4045fff4acc58b3dc0d62f8e003fc20',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2c09e16a2b1', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
  },
  {
    commit: '21e29be',
    dataVersion: 2,
    hasArchive: true,
    stored: {
      revision: 217,
      hash: 3739756707,
      compactRevision: 100,
      contents: {
        180: 'c2b168e5410bd58f5ec9dceafb4f7e56a83b6739856c3ceecd0e337c971a4bc0',
        217: '231e6e7886cc8919de10716f4573bde203c19aeceb2c3fada10f1b8f5106439d',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2c6b7f20cb1', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
    encrypted: {
      revision: 217,
      hash: 3358518322,
      compactRevision: 100,
      contents: {
        180: '5046a22604382cdd1d5969382da77fe951c4e02fd37e9547058303daec55bd7a',
        217: '55f49a6f2adf4f70282e970f6bbbb4fd2ca9463778a11f6423ee2f16d0b0adc8',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2c6b84442b1', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
  },
  {
    commit: '005eb34',
    dataVersion: 2,
    hasArchive: true,
    stored: {
      revision: 217,
      hash: 66554346,
      compactRevision: 100,
      contents: {
        180: 'be4d8643ad4112a5965dd8ce88d14a6edf7b5a388f5b2964658ab1cf51df5203',
        217: '4afe79f6f859810a57e85f7e2930867327c7e5182d3245b7c3d88546836cca9f',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2cb1f5b9fa8', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
    encrypted: {
      revision: 217,
      hash: 3742125855,
      compactRevision: 100,
      contents: {
        180: 'aa5e41b7be847848a99d905a7e63bb98682c3edf46dc533c716d18a120e9053b',
        217: '489c4b5aec6c0edc5a1a93940e73a854f8e4557b7ea3639c9e8dbec0558ee753',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2cb21fbadad', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
  },
  {
    commit: '548f22e',
    dataVersion: 2,
    hasArchive: true,
    stored: {
      revision: 217,
      hash: 223977266,
      compactRevision: 100,
      contents: {
        180: '93e6ae005fca639d4ebfc5bf785e0a08363e9e063c160bc75b58c1999b09ef1e',
        217: '3bf94654db64e72129317e52f54c5cc0d96bbad81d8d1e3c61762f96d62533fe',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2cf9576f7b0', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
    encrypted: {
      revision: 217,
      hash: 2813352828,
      compactRevision: 100,
      contents: {
        180: 'de5b6d6b29483088e58570ce1dd6d8b6b4f2fff8a04efd787ba349d80407acf6',
        217: '213bb4e00bb715bd26ebe0a74f9f0aa232c352ba9c7f7e4e83297fdc9b68f122',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2cf961646b0', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
  },
  {
    commit: '73187ea',
    dataVersion: 2,
    hasArchive: true,
    stored: {
      revision: 217,
      hash: 3871381475,
      compactRevision: 100,
      contents: {
        180: 'e2bd3931f00ba724fb9be6686760755796dc72e4df17b8b33acb9f58b9476769',
        217: '90de432a965f0719d08f54b34a556657b3869b0431e80c2b6e7e739e97ecb325',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2d410ca4da8', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
    encrypted: {
      revision: 217,
      hash: 127225385,
      compactRevision: 100,
      contents: {
        180: '197ba2ab36adbe647b8e255851ac0a74f393c835413d6e01cbe470f34e356e37',
        217: 'fcc8445b49579b2df0e4da3aef082d00ad7fd15587bce7db17ecd4240b1cdeeb',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2d411bbb6af', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
  },
  {
    commit: 'c59803a',
    dataVersion: 2,
    hasArchive: true,
    stored: {
      revision: 217,
      hash: 1312174975,
      compactRevision: 100,
      contents: {
        180: 'b45f94869c148b56934660d60b0c87bb0a8b1208af5e055b87072cf81794dfe1',
        217: '5928d8a65949c92ed06c4b392a9345931a8ab018dc8cf572c4c3e31c9d5a5e60',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2d787b639a8', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
    encrypted: {
      revision: 217,
      hash: 4002736808,
      compactRevision: 100,
      contents: {
        180: '657a010fdc18dd19da45851b7f79e61f9ace198faa98dd421cf92636b30dfb32',
        217: '5b97a819fd9c9d2d172982ae50fef8fbdff563180a249c9a0a978644de723a0c',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2d7889beda8', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
  },
  {
    commit: '407f43d',
    dataVersion: 2,
    hasArchive: true,
    stored: {
      revision: 217,
      hash: 3164069178,
      compactRevision: 100,
      contents: {
        180: '04479e4ed5a3b1a0326c24de202ee1ba5a3b76be88ca0da4ab89f5b1e764cc41',
        217: '47db58d4163e61c69750a17470533301dac12a8ae27b68344c41508d700d3435',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2db066ca1b1', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
    encrypted: {
      revision: 217,
      hash: 18520434,
      compactRevision: 100,
      contents: {
        180: '678d7ac37ffe7254bcb43142f65fbea0898cbc1d4b3a5fa98facc800407b6363',
        217: 'bce6fcb14a5a00c72d785b7ffdac5bc5f710b5d0f3ed111a0b033e67ca7c7a17',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2db06bccab1', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
  },
  {
    commit: 'dc5b8fd',
    dataVersion: 2,
    hasArchive: true,
    stored: {
      revision: 217,
      hash: 176896998,
      compactRevision: 100,
      contents: {
        180: 'f093f620a72bdd069182b7c13cff6edea77722764820502edfbde6544bfa8538',
        217: 'e0763a94654002380ca6f02b053c4ed5e664d12c50ef0badc6da23fe5f887dc2',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2e08ef81ab1', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
    encrypted: {
      revision: 217,
      hash: 1494105296,
      compactRevision: 100,
      contents: {
        180: '03acc521ddd8c2abbfc0b9c264f717a03740e2e5f1de520a7a4fae753d78d591',
        217: '8216e088fdd45bdbdef7cd607964289d4d17daa52513c47826092f5e039cb9ad',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2e08f289bb1', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
  },
  {
    commit: '4f8bb63',
    dataVersion: 2,
    hasArchive: true,
    stored: {
      revision: 217,
      hash: 2425279198,
      compactRevision: 100,
      contents: {
        180: '6f2a9e05fb8ecef726bd9e92374d2fe7c72348cab65b79399634edff793f035d',
        217: '91d5e61385ece9033869b5d7862f005c0324d9cdcbc25d10a436a9bb150cd40d',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2e5c258d8b1', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
    encrypted: {
      revision: 217,
      hash: 1136089663,
      compactRevision: 100,
      contents: {
        180: '8ee293f4c539b8f3940cb21a1eabd390c584d0701cda1438347fb2c005b38a6d',
        217: '46e3cf7bb2f98395b01004673c25f66d1efbc1adff2a752f7736dd7997303554',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2e5c2add3b1', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
  },
  {
    commit: '0e63f93',
    dataVersion: 3,
    hasArchive: true,
    stored: {
      revision: 217,
      hash: 1827805596,
      compactRevision: 100,
      contents: {
        180: '4078524d1b384168aeba9b2f7a55b5ac258e0756ada7247144c0a8df1e4338a3',
        217: '09d2135b547c483c07c65ba10f17cb6516007253e420d4c0e3f8166756a78379',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2fae5d6e3b1', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
    encrypted: {
      revision: 217,
      hash: 3807374323,
      compactRevision: 100,
      contents: {
        180: '284cb527c630be800f005be8c5203e7c8c65d85ab8dc969a6b66222644733bc0',
        217: 'c93119c4aded84273a78c48a4b62f5a3c2551010f486a4a32f7e7db64ca19a85',
      },
      member: '99bca5ffd3b6b513, started, keeper, http://127.0.0.1:27380, http://127.0.0.1:29379, false',
      lease: { id: '3513a2fae70097b3', keys: ['leased/one'] },
      authStore: { users: ['ann', 'root'], roles: ['app'] },
    },
  },
]

/** Commit of the release from which a rolling upgrade must work. */
export const LAST_RELEASE = RELEASES.at(-1)!.commit

/**
 * Commit of 0.11.0: the last release of store format 2, and one that the handshake refuses. Tests that need an older
 * program share it, because each build takes over a minute.
 */
export const REFUSED_RELEASE = '4f8bb63'
