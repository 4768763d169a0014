//! Why a cluster cannot be added, changed, removed or tested.

use crate::fact::Verbatim;

reasons! {
    #[code(ClusterRefusalKind)]
    /// Why a cluster cannot be added, changed, removed or tested, or why its settings refuse an action.
    pub enum ClusterRefusal {
        #[refusal(NotAllowed, "clusters come only from the configuration, because `edit_clusters` is false")]
        EditingSwitchedOff,

        #[refusal(
            NotAllowed,
            "clusters come only from the configuration, because another name or chroot would escape its policies and masks, or a \
             `read_only`; `edit_clusters = true` accepts that"
        )]
        EditingEscapesRules,

        #[refusal(NotAllowed, "the demo is open to every user of this machine, so it saves no clusters; run `zooscope` to add your own")]
        DemoSavesNothing,

        #[refusal(NotAllowed, "this cluster comes from the configuration; change it there, and reload the console")]
        ClusterInConfiguration,

        #[refusal(ClusterExists, "a cluster has this name already; choose another")]
        ClusterNameTaken,

        /// The same ensemble, and one chroot contains the other.
        #[refusal(
            ClusterExists,
            "this leads to znodes of the cluster `{cluster}`, and would escape its protection; use that cluster instead"
        )]
        OverlapsCluster { cluster: Verbatim },

        #[refusal(NotAllowed, "`--zookeeper` hides the saved clusters; start the console without it to use this one")]
        HiddenByFlag,

        /// The hidden cluster is production or read-only, and has no session with which the new one could be compared.
        #[refusal(
            NotAllowed,
            "this could be a second name for the protected cluster `{cluster}`, which `--zookeeper` hides; start the console without that \
             flag, so that it can compare them"
        )]
        MayOverlapHidden { cluster: Verbatim },

        #[refusal(BadCluster, "the name of a cluster cannot be changed; add a new cluster instead")]
        ClusterRenamed,

        #[refusal(BadCluster, "{field}: {error}")]
        InvalidCluster { field: Verbatim, error: Verbatim },

        #[refusal(BadCluster, "`{server}` has a link-local address; only the configuration can name such a server")]
        LinkLocalServer { server: Verbatim },

        #[refusal(BadCluster, "the password would travel unencrypted to `{server}`; turn on TLS, or allow that")]
        PasswordNeedsConsent { server: Verbatim },

        #[refusal(BadCluster, "enter the password; a saved one is not used after a change of the address, authentication or TLS")]
        PasswordMissing,

        #[refusal(BadCluster, "enter the private key; a saved one is not used after a change of the address, authentication or TLS")]
        PrivateKeyMissing,

        #[refusal(TooMany, "{max} clusters are saved already; remove one, or use the configuration")]
        TooManyClusters { max: u32 },

        #[refusal(TooMany, "too many connections were tried; wait a minute")]
        TooManyConnectionTests,

        #[refusal(Running, "an action or a job is running in the cluster `{cluster}`; wait for it, or stop it")]
        ClusterInUse { cluster: Verbatim },

        #[refusal(Busy, "the clusters have just been changed; try again")]
        ClustersChanged,

        #[refusal(ReadOnly, "actions are disabled, because this cluster is set to read-only")]
        ClusterIsReadOnly,
    }
}
