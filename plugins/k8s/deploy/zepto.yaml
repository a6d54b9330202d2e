# Three nodes that find each other through the headless Service. Works in any namespace:
#   kubectl create secret generic zepto --from-literal=key=$(openssl rand -hex 32)
#   kubectl create secret generic zepto-access --from-file=tls.crt,tls.key,access.toml
#   kubectl apply -f zepto.yaml -f disruption-budget.yaml
# docs/kubernetes.md shows how to make these three files.
# Clusters before 1.21 need endpoints.yaml instead of disruption-budget.yaml.
# The StatefulSet and its Service need the same name, because a node derives the name of the Service
# from the name of its pod. If they differ, set --plugin-config 'k8s={"service": "NAME"}'.
# --advertise has the name of the Service, too.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: zepto
  labels:
    app.kubernetes.io/name: zepto
# Only pods that ask for the token get it.
automountServiceAccountToken: false
---
# All permissions of the plugin. Kubernetes generates the names of EndpointSlices, so the role
# cannot list them.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: zepto-discovery
  labels:
    app.kubernetes.io/name: zepto
rules:
  - apiGroups: ["discovery.k8s.io"]
    resources: ["endpointslices"]
    verbs: ["get", "list", "watch"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: zepto-discovery
  labels:
    app.kubernetes.io/name: zepto
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: zepto-discovery
subjects:
  # The default is the namespace of the binding.
  - kind: ServiceAccount
    name: zepto
---
apiVersion: v1
kind: Service
metadata:
  name: zepto
  labels:
    app.kubernetes.io/name: zepto
spec:
  clusterIP: None
  # Nodes must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: zepto
  ports:
    - name: rpc
      port: 9000
      targetPort: rpc
      protocol: TCP
    - name: heartbeats
      port: 9000
      targetPort: heartbeats
      protocol: UDP
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: zepto
  labels:
    app.kubernetes.io/name: zepto
spec:
  serviceName: zepto
  replicas: 3
  # The nodes found the cluster together, so they must start at the same time.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: zepto
  template:
    metadata:
      labels:
        app.kubernetes.io/name: zepto
    spec:
      serviceAccountName: zepto
      automountServiceAccountToken: true
      # The same as the default, but pods with the host network can resolve the nodes' names, too.
      dnsPolicy: ClusterFirstWithHostNet
      # A stopping node first moves data that no other node has, for up to 10 minutes
      # (--stop-timeout), and then completes requests for up to 30 s.
      terminationGracePeriodSeconds: 660
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # Otherwise each start changes the permissions of all files on the volume.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      # Nodes learn their zones from Kubernetes, and the copies of a partition go to different zones.
      # With more machines than nodes, DoNotSchedule for the hostname also keeps each node on a
      # machine of its own.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: zepto
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: zepto
      containers:
        - name: zepto
          image: zepto:0.4.0
          command: ["zepto-host"]
          args:
            # With the host network, the host name is that of the machine.
            - --node-id=$(POD_NAME)
            - --plugin=k8s.wasm
            - --expect=3
            # All addresses, IPv4 and IPv6.
            - --listen=[::]:9000
            # Unlike its address, the name of a pod stays the same, so a certificate can have it.
            - --advertise=$(POD_NAME).zepto.$(POD_NAMESPACE).svc:9000
            - --admin=[::]:9900
            # The admin pages have TLS, and all but the probes need the key of an identity.
            - --tls-cert=/etc/zepto/access/tls.crt
            - --tls-key=/etc/zepto/access/tls.key
            - --access-file=/etc/zepto/access/access.toml
            # The audit log goes to the logs of the pod: the image has no shell to read a file.
            - --audit-file=-
            - --data-dir=/var/lib/zepto
            # For ticks alone. The limit below must be at least 512 MiB higher, and another 4 MiB for
            # each lane of a producer or node. Beyond its limit, the kernel ends the node.
            - --memory=1GiB
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: ZEPTO_CLUSTER_SECRET_FILE
              value: /etc/zepto/secret/key
            - name: ZEPTO_LOG
              value: info
          ports:
            - name: rpc
              containerPort: 9000
              protocol: TCP
            - name: heartbeats
              containerPort: 9000
              protocol: UDP
            - name: admin
              containerPort: 9900
              protocol: TCP
          # /healthz also answers while the node replays its journal, so no probe limits the replay.
          startupProbe:
            httpGet:
              path: /healthz
              port: admin
              scheme: HTTPS
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet:
              path: /healthz
              port: admin
              scheme: HTTPS
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          readinessProbe:
            httpGet:
              path: /readyz
              port: admin
              scheme: HTTPS
            periodSeconds: 5
            timeoutSeconds: 2
            failureThreshold: 2
          resources:
            requests:
              cpu: "1"
              memory: 2Gi
            limits:
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: ["ALL"]
          volumeMounts:
            - name: data
              mountPath: /var/lib/zepto
            - name: secret
              mountPath: /etc/zepto/secret
              readOnly: true
            - name: access
              mountPath: /etc/zepto/access
              readOnly: true
      volumes:
        - name: access
          secret:
            secretName: zepto-access
            defaultMode: 0440
        - name: secret
          secret:
            secretName: zepto
            defaultMode: 0440
  # Holds the identity, the control log and the history. Three volumes of 100Gi hold about 9 billion
  # ticks, also while one node is gone; docs/history.md has the rule. Kubernetes refuses another size
  # for a StatefulSet that exists; docs/kubernetes.md says how to change it.
  volumeClaimTemplates:
    - metadata:
        name: data
        labels:
          app.kubernetes.io/name: zepto
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests:
            storage: 100Gi
