# Runs the service on DigitalOcean's App Platform. docs/production.md explains how to use this file.
# Fill in a copy outside the repository, because it will contain your secrets.
name: dropscale
# Choose the region of your droplets, without its number.
region: nyc
# To reach private addresses, for example in `clone.check`, name the VPC of your droplets. `doctl vpcs list` shows its id.
# The firewalls of the droplets must admit the address range of this VPC.
# If App Platform refuses the datacenter of that VPC, name one that it accepts, and peer the two.
# vpc:
#   id: c22d8f48-4bc4-49f5-8ca0-58e7164427ac

alerts:
  - rule: DEPLOYMENT_FAILED

workers:
  - name: dropscale
    image:
      registry_type: DOCR
      # Only if your account has several registries, name the one with the image.
      # registry: REGISTRY
      repository: dropscale
      tag: latest
    instance_count: 1
    instance_size_slug: apps-s-1vcpu-0.5gb
    alerts:
      - rule: RESTART_COUNT
        operator: GREATER_THAN
        # A single restart is harmless, because the state is in the tags.
        value: 1
        window: TEN_MINUTES
    envs:
      - key: DIGITALOCEAN_ACCESS_TOKEN
        type: SECRET
        scope: RUN_TIME
        value: REPLACE_WITH_YOUR_TOKEN
      - key: DROPSCALE_CONFIG_TEXT
        type: SECRET
        scope: RUN_TIME
        # Indent every line like the placeholder. In hooks, write $NAME, because App Platform uses ${NAME} for its own variables.
        value: |
          REPLACE_WITH_YOUR_CONFIGURATION
