# NOT RUN ON TALOS, and not validated by talosctl. Give this patch to control-plane nodes together
# with talos-1.14.yaml; a worker refuses it. Set the host of the former endpoint. Without it the
# apiserver's certificate loses that name, and clients that still use the name fail.
apiVersion: v1alpha1
kind: KubeAPIServerConfig
certExtraSANs: [former-endpoint.example]
