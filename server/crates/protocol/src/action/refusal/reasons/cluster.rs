//! Why a cluster cannot be added, changed, removed or tested.

use crate::fact::Verbatim;

reasons! {
    #[code(ClusterRefusalKind)]
    /// Why a cluster cannot be added, changed, removed or tested, or why its settings refuse an
    /// action.
    pub enum ClusterRefusal {
        #[refusal(NotAllowed, "editing clusters is turned off; to turn it on, set `edit_clusters = true` in the configuration")]
        EditingSwitchedOff,

        #[refusal(
            NotAllowed,
            "editing clusters is turned off, because another name or chroot could bypass policies, masks and read-only settings; to \
             accept that risk, set `edit_clusters = true` in the configuration"
        )]
        EditingEscapesRules,

        #[refusal(
            NotAllowed,
            "the demo does not save clusters, because every user of this machine can open it; run `zooscope` to add your own"
        )]
        DemoSavesNothing,

        #[refusal(NotAllowed, "this cluster is defined in the configuration file; change it there, and reload or restart the console")]
        ClusterInConfiguration,

        #[refusal(ClusterExists, "a cluster with this name already exists; choose another name")]
        ClusterNameTaken,

        /// The address leads to the same ensemble as `cluster`, and one of the two chroots contains
        /// the other.
        #[refusal(
            ClusterExists,
            "this address reaches znodes of the cluster `{cluster}`, and would bypass its protection; use that cluster instead"
        )]
        OverlapsCluster { cluster: Verbatim },

        #[refusal(
            NotAllowed,
            "saved clusters are hidden while the console runs with `--zookeeper`; restart it without that flag to use this one"
        )]
        HiddenByFlag,

        /// `cluster` is hidden, and is marked as production or read-only. The console has no
        /// session with it, so it cannot check whether the new cluster is the same one.
        #[refusal(
            NotAllowed,
            "this could be the protected cluster `{cluster}` under another name; restart the console without `--zookeeper`, which hides \
             that cluster, so that it can compare the two"
        )]
        MayOverlapHidden { cluster: Verbatim },

        #[refusal(BadCluster, "a cluster cannot be renamed; add a new cluster instead")]
        ClusterRenamed,

        #[refusal(BadCluster, "{field}: {error}")]
        InvalidCluster { field: Verbatim, error: Verbatim },

        #[refusal(BadCluster, "`{server}` has a link-local address; add such a server in the configuration file instead")]
        LinkLocalServer { server: Verbatim },

        #[refusal(BadCluster, "the password would be sent to `{server}` unencrypted; turn on TLS, or allow unencrypted passwords")]
        PasswordNeedsConsent { server: Verbatim },

        #[refusal(
            BadCluster,
            "enter the password; a saved password is not reused after you change the address, authentication or TLS settings"
        )]
        PasswordMissing,

        #[refusal(
            BadCluster,
            "enter the private key; a saved key is not reused after you change the address, authentication or TLS settings"
        )]
        PrivateKeyMissing,

        #[refusal(TooMany, "you can save at most {max} clusters; remove one, or add this one in the configuration file")]
        TooManyClusters { max: u32 },

        #[refusal(TooMany, "too many connection attempts; try again in a minute")]
        TooManyConnectionTests,

        #[refusal(Running, "an action or a job is running in the cluster `{cluster}`; wait until it finishes, or stop it")]
        ClusterInUse { cluster: Verbatim },

        #[refusal(Busy, "the list of clusters has just changed; try again")]
        ClustersChanged,

        #[refusal(Changed, "the console no longer suggests these patterns; review its current suggestion")]
        SuggestionChanged,

        #[refusal(ReadOnly, "actions are disabled, because this cluster is set to read-only")]
        ClusterIsReadOnly,
    }
}
