# shellcheck shell=sh disable=SC2016,SC2034
# Configurations that assets/survey reads. Each case starts with "##", runs in an empty folder,
# and lists all of its findings. The site is shop.example.com, and its server is always "nginx".

root='' port=80 SITE=http:80 ADDRESS=10.116.0.2 HEALTH_PATH=/health
SHOP='listen 80; server_name shop.example.com;'
PASS='proxy_pass http://127.0.0.1:8000;'
ZONE='limit_req_zone $binary_remote_addr zone=one:10m rate=5r/s; limit_req_status 429; limit_conn_status 429;'
KEY_ZONE='limit_req_zone $http_x_api_key zone=key:1m rate=5r/s;'
OFFICE='location /admin/ { allow 203.0.113.7; deny all; }'
CLOUDFLARE='set_real_ip_from 173.245.48.0/20; real_ip_header CF-Connecting-IP;'
TO_HTTPS='RewriteRule ^ https://%{HTTP_HOST}%{REQUEST_URI} [R=301,L]'
echo 'proxy_set_header Host $host; proxy_set_header X-Forwarded-Proto $scheme;' > proxy_params

configure() {
    printf '%s\n' "$2" > main
    read_configuration "$1" "$PWD/main"
}

# Takes the state, the local address and the peer of each socket.
sockets() {
    {
        printf '1: any %s scope global\n' 'inet 10.116.0.2/20' 'inet 172.17.0.2/16' 'inet6 ::1/128'
        printf '%s 0 0 %s %s\n' "$@"
    } | awk "$CONNECTIONS_AWK"
}

nginx() {
    configure nginx "events {} http { $1
}"
}

# Takes more lines for the default site, and for the whole server.
apache() {
    configure apache "LoadModule headers_module x
$2
<VirtualHost *:80>
    ServerName shop.example.com
    ProxyPass / http://SECRET@127.0.0.1:8000/
    $1
</VirtualHost>"
}

# Takes the .htaccess of the folder admin, and more lines for the site and for the whole server.
htaccess() {
    mkdir -p www/admin
    printf '%s\n' "$1" > www/admin/.htaccess
    configure apache "LoadModule rewrite_module x
LoadModule remoteip_module x
<Directory $PWD/>
    AllowOverride All
</Directory>
$3
<VirtualHost *:80>
    ServerName shop.example.com
    DocumentRoot $PWD/www/
    $2
</VirtualHost>"
}

fail2ban() {
    printf '%b' '[DEFAULT]\nenabled = false\nport = 0:65535\naction = %(action_)s\n' \
        '[sshd]\nenabled = true\n[nginx-botsearch]\nport = http,https\n' > jail.conf
    printf '%b' "$1" > jail.local
    jails "$PWD"
}

# Compares a list of NAME:SCRIPT:STATUS with the application "shop", which runs /srv/2/app.js.
pm2() {
    for saved; do
        echo "$saved" | awk -F : '{
            print "  {\n    \"env\": {\n      \"name\": \"SECRET\"\n    },"
            print "    \"name\": \"" $1 "\",\n    \"pm_exec_path\": \"" $2 "\","
            print "    \"status\": \"" $3 "\",\n    \"pm_cwd\": \"/srv\"\n  },"
        }'
    done > dump.pm2
    compare_saved_list
}

# The application waits without exec, because Linux shows no environment during that call.
compare_saved_list() {
    mkfifo started never
    env name=shop pm_exec_path=/srv/2/app.js pm_cwd=/srv sh -c ': > started; : < never' > /dev/null &
    cat started
    compare_pm2_list "$PWD" $$ | sed 's/ [^ ]* / web /'
    kill $!
}

## The header is overwritten in an included file
nginx "server { $SHOP location / { include proxy_params; $PASS } }"
# Finds: nginx tells the application that visitors use HTTP, in proxy_params

## The header is written by hand, and inherited
mkdir sites
printf 'server {\r\n proxy_set_header\n "x-forwarded-proto" "http"; location @app { %s } }' "$PASS" > sites/a
nginx 'include sites/*;'
# Finds: nginx tells the application that visitors use HTTP, in sites/a

## The header is sent twice
nginx "server { $SHOP location / { include proxy_params; proxy_set_header X-Forwarded-Proto https; $PASS } }"
# Finds: nginx tells the application that visitors use HTTP, in proxy_params

## The header is passed on
nginx 'map $http_x_forwarded_proto $proto { default $http_x_forwarded_proto; "" $scheme; }'"
server { $SHOP location / { proxy_set_header X-Forwarded-Proto \$proto; $PASS } }"

## A location with headers of its own inherits none
nginx "server { $SHOP include proxy_params; location / { proxy_set_header Host a; $PASS } }"

## Comments and strings are no settings
nginx "server { $SHOP location / { # include proxy_params;
add_header A 'SECRET; }
include proxy_params;'; $PASS } }"

## Other ports, sites and services do not count
nginx "server { $SHOP location / { $PASS } location /ws/ { include proxy_params; $PASS }
location /stats.js { include proxy_params; proxy_pass https://stats.example.org/a.js; } }
server { listen 443 ssl; server_name shop.example.com; location / { include proxy_params; $PASS } }
server { listen 80; server_name admin.example.com; location / { include proxy_params; $PASS } }"

## A limit for each address
nginx "$ZONE server { $SHOP location /login { limit_req zone=one burst=5; $PASS } }"
# Finds: nginx has a limit for each address, in main

## A limit on connections, through a map, for a site that still redirects to HTTPS
nginx 'map $request_method $key { default ""; POST $binary_remote_addr; } limit_conn_zone $key zone=c:1m;'"
server { $SHOP return 301 https://a; }
server { listen 443; server_name shop.example.com; limit_conn c 2; location / { $PASS } }"
# Finds: nginx has a limit for each address, in main
# Finds: nginx's `limit_conn` answers with a server error, in main

## Only other proxies are trusted
nginx "$ZONE limit_req zone=one; set_real_ip_from 173.245.48.0/20; set_real_ip_from 172.17.0.0/16;
real_ip_header X-Forwarded-For; server { $SHOP }"
# Finds: nginx has a limit for each address, in main

## The load balancer is trusted, but its header is not read
nginx "$ZONE limit_req zone=one; set_real_ip_from 10.0.0.0/8; server { $SHOP }"
# Finds: nginx has a limit for each address, in main

## The visitor's address is restored
nginx "$ZONE set_real_ip_from 10.116.0.0/20; real_ip_header X-Forwarded-For;
server { $SHOP limit_req zone=one; }"
fail2ban '[nginx-botsearch]\nenabled = true\n'

## Limits that are unused, dry, keyed on something else, or lifted for the VPC
nginx "$ZONE"' limit_req_zone $server_name zone=all:1m rate=9r/s;
limit_req_zone $http_x_forwarded_for zone=header:1m rate=9r/s;
geo $outside { default 1; 10.0.0.0/8 0; } map $outside $key { 0 ""; 1 $binary_remote_addr; }
limit_conn_zone $key zone=c:1m;'"
server { $SHOP limit_req zone=all; limit_req zone=header; limit_conn c 1;
location /a { limit_req zone=one; limit_req_dry_run on; } }"

## A limit answers 503 by default, also if the visitor's address is restored
nginx "$KEY_ZONE set_real_ip_from 10.0.0.0/8; real_ip_header X-Forwarded-For; limit_req zone=key;
server { $SHOP error_page 503 /busy.html; location /a { limit_req_status 429; } location / { $PASS } }"
# Finds: nginx's `limit_req` answers with a server error, in main

## A location goes back to a server error
nginx "$KEY_ZONE limit_req_status 429; server { $SHOP location /a { limit_req zone=key; limit_req_status 509; } }"
# Finds: nginx's `limit_req` answers with a server error, in main

## Limits that answer with a client error, are dry, protect the whole site, or are on another port
nginx "$KEY_ZONE"' limit_req_zone $server_name zone=all:1m rate=9r/s;'"
server { $SHOP limit_req zone=all; location /a { limit_req zone=key; limit_req_status 429; }
location /b { limit_req zone=key; error_page 503 =429 /busy.html; }
location /c { limit_req zone=key; limit_req_dry_run on; } } server { listen 8080; limit_req zone=key; }"

## A jail on the web ports
fail2ban '[nginx-botsearch]\nenabled = true\n[shop]\nenabled: yes\nlogpath = /var/www/SECRET.log\n'
# Finds: the jail nginx-botsearch of fail2ban guards port 80
# Finds: the jail shop of fail2ban guards port 80

## A jail whose action names the port
fail2ban '[login]\nenabled = true\nport = 1\naction = iptables-multiport[name=a, port="443,80"]\n'
# Finds: the jail login of fail2ban guards port 80

## Jails that are off, spare the VPC, only notify, or guard something else
fail2ban '[nginx-botsearch]\n#enabled = true\n[recidive]\nenabled = true\n[pam-generic]\nenabled = true
[postfix]\nenabled = true\nport = smtp,465\n[a]\nenabled = true\nport = http\naction = sendmail
[b]\nenabled = true\nport = http\nignoreip = 127.0.0.1/8\n  10.0.0.0/8\n'

## The default site is a placeholder
nginx "server { return 200 'Soon'; } server { $SHOP location / { $PASS } }"
# Finds: GET / without a domain gets another site than shop.example.com

## The default site is another application
nginx "server { $SHOP location / { $PASS } }
server { listen 80 default_server; location / { proxy_pass http://localhost:3000; } }"
# Finds: GET / without a domain gets another site than shop.example.com

## The default site leads to the same application
nginx "upstream shop { server localhost:8000; } server { location / { proxy_pass http://shop/; } }
server { $SHOP location / { $PASS } }"

## The site takes the requests for an address from the default site
nginx "server { return 200 'Soon'; } server { $SHOP server_name '' '~^[0-9.]+\$'; location / { $PASS } }"

## A pattern may name the site
nginx "server { location / { include proxy_params; $PASS } } server { server_name ~SECRET; root /a; }"

## Apache overwrites the header
apache 'RequestHeader set "X-Forwarded-Proto" expr=%{REQUEST_SCHEME}'
# Finds: nginx tells the application that visitors use HTTP, in main

## Apache only adds a missing header
apache 'RequestHeader setifempty X-Forwarded-Proto http'

## Apache limits each address
apache '' 'LoadModule evasive20_module x'
# Finds: nginx has a limit for each address, in main

## Apache restores the visitor's address
apache 'RemoteIPHeader X-Forwarded-For' 'LoadModule evasive20_module x
LoadModule remoteip_module x
RemoteIPInternalProxy 10.0.0.0/8'

## Apache's first site is a placeholder
mkdir sites
printf '<VirtualHost *:80>\nDocumentRoot /var/www/html\n</VirtualHost>\n' > sites/000.conf
apache '' 'IncludeOptional sites/*.conf'
# Finds: GET / without a domain gets another site than shop.example.com

## Only the office is admitted
nginx "server { $SHOP $OFFICE }"
# Finds: nginx admits or refuses visitors by their address, in main

## A list of addresses is refused, for all sites
echo 'deny 198.51.100.0/24;' > blocked
nginx "include blocked; server { $SHOP }"
# Finds: nginx admits or refuses visitors by their address, in blocked

## The office needs no password
nginx "server { $SHOP location /a { satisfy any; allow 203.0.113.7; auth_basic SECRET; } }"
# Finds: nginx admits or refuses visitors by their address, in main

## An address is tested by hand
nginx "server { $SHOP"' if ($remote_addr !~ "^203\.0\.113\.") { return 403; } }'
# Finds: nginx admits or refuses visitors by their address, in main

## An address is tested through geo and a map
nginx 'geo $office { default 0; 203.0.113.7 1; } map $office $stranger { 0 1; }'"
server { $SHOP location /a { if (\$stranger) { return 404; } } }"
# Finds: nginx admits or refuses visitors by their address, in main

## A page is limited to the private network
nginx "server { $SHOP location /metrics { allow 127.0.0.1; allow 10.0.0.0/8; deny all; } }"
# Finds: nginx limits a page to the private network, in main

## Another site is limited to the private network, and anyone can ask for its name
nginx "server { $SHOP location / { $PASS } } server { server_name wiki.example.com; allow 10.116.0.0/20; deny all; }"
# Finds: nginx limits a page to the private network, in main

## The only site admits nothing but its load balancer
nginx "server { $SHOP allow 10.116.0.0/20; deny all; location / { $PASS } }"

## Rules for the droplet itself, a VPN, one neighbour and the health check
nginx "server { $SHOP location /status { allow 127.0.0.1; allow ::1; deny all; }
location /a { allow 10.8.0.0/24; allow 100.64.0.0/10; allow 10.116.0.5; deny all; }
location = /health { allow 10.0.0.0/8; deny all; }
location /b { if (\$remote_addr != 127.0.0.1) { return 403; } } }"

## Rules that treat everyone alike, or are on another port or site
nginx "server { $SHOP location /.git { deny all; } location /a { allow 203.0.113.7; }
location /b { allow all; deny 203.0.113.7; } }
server { listen 8080; allow 10.0.0.0/8; deny all; } server { server_name old.example.com; $OFFICE }"

## Rules that get the visitor's address, also behind Cloudflare
nginx "set_real_ip_from 173.245.48.0/20; set_real_ip_from 10.116.0.0/20; real_ip_header X-Forwarded-For;
real_ip_recursive on; server { $SHOP $OFFICE location /a { allow 10.0.0.0/8; deny all; } }"

## Cloudflare's header serves a limit, but can be forged for a rule
nginx "$ZONE $CLOUDFLARE set_real_ip_from 10.116.0.0/20; server { $SHOP limit_req zone=one; $OFFICE }"
# Finds: nginx admits or refuses visitors by their address, in main

## A second header is added beside Cloudflare's
echo 'set_real_ip_from 10.0.0.0/8; real_ip_header X-Forwarded-For;' > real-ip.conf
nginx "$ZONE $CLOUDFLARE include real-ip.conf; server { $SHOP limit_req zone=one; }"
# Finds: nginx has `real_ip_header` twice, the second time in real-ip.conf
# Finds: nginx has a limit for each address, in main

## A site may have another header than the server
nginx "$CLOUDFLARE server { $SHOP set_real_ip_from 10.0.0.0/8; real_ip_header X-Forwarded-For; $OFFICE }"

## Only the login is redirected to HTTPS
nginx "server { $SHOP"' location /login { if ($scheme = "http") { return 301 https://$host$request_uri; } } }'
# Finds: nginx redirects a part of the site to HTTPS, in main

## Redirects that ask the load balancer, or lead elsewhere
nginx "server { $SHOP"' location /login { if ($needs_https) { return 301 https://$host$request_uri; } }
location /blog { return 301 https://blog.example.com$request_uri; } location /a { return 301 https://$host/b; } }'

## Apache only admits the office
htaccess 'Require ip 203.0.113.7'
# Finds: nginx admits or refuses visitors by their address, in www/admin/.htaccess

## Apache refuses an address
htaccess '' '<Location />
<RequireAll>
Require all granted
Require not ip 198.51.100.7
</RequireAll>
</Location>'
# Finds: nginx admits or refuses visitors by their address, in main

## Apache refuses with a rewrite
htaccess 'RewriteCond %{REMOTE_ADDR} !^203\.0\.113\.7$
RewriteRule ^ - [F]'
# Finds: nginx admits or refuses visitors by their address, in www/admin/.htaccess

## Apache limits a page to the private network, in the words of version 2.2
htaccess '<Files SECRET.php>
Order deny,allow
Deny from all
Allow from 127.0.0.1 10.116
</Files>'
# Finds: nginx limits a page to the private network, in www/admin/.htaccess

## Apache limits a page of all sites to a network with a mask
htaccess '' '' '<Location /server-status>
Require ip 10.116.0.0/255.255.240.0
</Location>'
# Finds: nginx limits a page to the private network, in main

## Rules of Apache that stay as they are
htaccess 'Require local
Require ip 127.0.0.1 ::1 10.8
# Require ip 203.0.113.7
<Files a>
Deny from all
</Files>
<Files b>
Require all granted
Require ip 203.0.113.7
</Files>' '' "<VirtualHost *:8080>
ServerName old.example.com
DocumentRoot $PWD/old
</VirtualHost>
<Directory $PWD/old/admin>
Require ip 203.0.113.7
</Directory>"

## Apache's rules get the visitor's address
htaccess 'Require ip 203.0.113.7 10.0.0.0/8' '' 'RemoteIPHeader CF-Connecting-IP
RemoteIPTrustedProxy 173.245.48.0/20
RemoteIPHeader X-Forwarded-For
RemoteIPInternalProxy 10.0.0.0/8'

## Cloudflare's header in a virtual host replaces the load balancer's
htaccess 'Require ip 203.0.113.7' 'RemoteIPHeader CF-Connecting-IP' 'RemoteIPHeader X-Forwarded-For
RemoteIPInternalProxy 10.0.0.0/8'
# Finds: nginx admits or refuses visitors by their address, in www/admin/.htaccess

## A subfolder forces HTTPS
htaccess "RewriteEngine On
RewriteCond %{HTTPS} !=on
$TO_HTTPS"
# Finds: nginx redirects a part of the site to HTTPS, in www/admin/.htaccess

## A subfolder forces HTTPS by the port, for its domain
htaccess 'RewriteCond %{HTTP_HOST} ^(www\.)?shop\.example\.com$ [NC]
RewriteCond %{SERVER_PORT} 80
RewriteRule ^(.*)$ https://shop.example.com/admin/$1 [R,L]'
# Finds: nginx redirects a part of the site to HTTPS, in www/admin/.htaccess

## The load balancer's header is only an alternative
htaccess "RewriteCond %{HTTP:X-Forwarded-Proto} !https [OR]
RewriteCond %{HTTPS} off
$TO_HTTPS"
# Finds: nginx redirects a part of the site to HTTPS, in www/admin/.htaccess

## A site forces HTTPS for its login
htaccess '' 'RewriteEngine On
RewriteCond %{HTTPS} off
RewriteRule ^/login https://%{SERVER_NAME}%{REQUEST_URI} [R,L]'
# Finds: nginx redirects a part of the site to HTTPS, in main

## Rewrites that ask the load balancer, or lead elsewhere
htaccess "RewriteCond %{HTTP:X-Forwarded-Proto} !=https
RewriteCond %{HTTPS} off
$TO_HTTPS
RewriteCond %{ENV:HTTPS} !on
$TO_HTTPS"'
RewriteCond %{HTTPS} off
RewriteRule (.*) https://login.example.org/$1 [R,L]
RewriteCond %{HTTPS} off
RewriteCond %{HTTP_HOST} ^www\.
RewriteRule (.*) https://shop.example.com/admin/$1 [R,L]'"
RewriteCond %{HTTP:X-Forwarded-Proto} https
RewriteRule ^ - [L]
RewriteCond %{HTTPS} off
$TO_HTTPS"

## Apache ignores the .htaccess
htaccess "Require ip 203.0.113.7
RewriteCond %{HTTPS} off
$TO_HTTPS" "<Directory $PWD/www>
AllowOverride None
</Directory>"

## Caddy overwrites the header unless it is told otherwise
configure caddy ':80
reverse_proxy localhost:8000'
# Finds: nginx tells the application that visitors use HTTP, in main

## Caddy trusts the VPC
configure caddy '{
    servers {
        trusted_proxies static private_ranges
    }
}
:80 {
    reverse_proxy localhost:8000
}'

## Caddy serves one snippet under all names
configure caddy '(site) {
    reverse_proxy localhost:8000 {
        header_up X-Forwarded-Proto https
    }
}
http://shop.example.com {
    import site
}
http:// {
    import site
}'

## Caddy has a placeholder
configure caddy ':80 {
    respond "Soon"
}
http://www.example.com, http://*.example.com {
    reverse_proxy :8000 {
        trusted_proxies 10.0.0.0/8
    }
}'
# Finds: GET / without a domain gets another site than shop.example.com

## pm2 has saved another application
pm2 'hello SECRET:/srv/hello.js:online'
# Finds: pm2 runs shop for web, but has not saved it
# Finds: pm2 has saved hello for web, but does not run it

## pm2 has saved an earlier release
pm2 shop:/srv/1/app.js:online
# Finds: pm2 runs shop for web, but has saved it with another path

## pm2 has saved the application under its old name, and one that is stopped
pm2 app:/srv/2/app.js:online hello:/srv/hello.js:stopped

## pm2 has rewritten its list as one line when it stopped
printf '%s' '[{"env":{"name":"SECRET"},"args":["}","a\"b\\"],"name":"shop","pm_exec_path":"/srv/2/app.js",' \
    '"pm_cwd":"/srv"},{"name":"job","pm_exec_path":"/srv/job.js","autorestart":false}]' > dump.pm2
compare_saved_list

## Connections to databases on other hosts
sockets ESTAB 10.116.0.2:40001 10.116.0.9:5432 \
    ESTAB '[::ffff:10.116.0.2]:40002' '[::ffff:10.116.0.9]:5432' \
    ESTAB 172.17.0.2:40003 10.116.0.10:25060 \
    ESTAB '[fd00::2]:40004' '[fd00::9]:3306'
# Finds: found 2 connections to PostgreSQL at 10.116.0.9:5432, so the maximum of 10 droplets would open about 20, and about 22 beside a retired base droplet
# Finds: found 1 connection to a managed database at 10.116.0.10:25060, so the maximum of 10 droplets would open about 10, and about 11 beside a retired base droplet
# Finds: found 1 connection to MySQL at [fd00::9]:3306, so the maximum of 10 droplets would open about 10, and about 11 beside a retired base droplet

## Connections to shared pools
sockets ESTAB 10.116.0.2:40001 10.116.0.9:6432 ESTAB 10.116.0.2:40002 10.116.0.9:25061 \
    TIME-WAIT 10.116.0.2:40003 10.116.0.9:6432

## A connection for each request, between two requests
sockets TIME-WAIT 10.116.0.2:40001 10.116.0.9:5432 TIME-WAIT 10.116.0.2:40002 10.116.0.9:5432
# Finds: found recently closed connections to PostgreSQL at 10.116.0.9:5432, so the maximum of 10 droplets may open one for each request in progress

## A connection for each request, during a request
sockets TIME-WAIT 10.116.0.2:40001 10.116.0.9:3306 ESTAB 10.116.0.2:40002 10.116.0.9:3306
# Finds: found 1 connection to MySQL at 10.116.0.9:3306, so the maximum of 10 droplets would open about 10, plus short-lived ones, and about 11 beside a retired base droplet

## Closed connections to a local database, and from a visitor
sockets TIME-WAIT 127.0.0.1:40001 127.0.0.1:5432 TIME-WAIT 10.116.0.2:80 203.0.113.7:25060 LISTEN '*:80' '*:*'

## Connections to databases on the droplet and in its container
sockets ESTAB 127.0.0.1:40001 127.0.1.1:5432 ESTAB '[::1]:40002' '[::1]:5432' \
    ESTAB 10.116.0.2:40003 10.116.0.2:3306 ESTAB 172.17.0.1:40004 172.17.0.2:5432

## Incoming connections
sockets ESTAB 10.116.0.2:5432 10.116.0.9:40001 ESTAB 10.116.0.2:80 203.0.113.7:25060 LISTEN '*:80' '*:*'
