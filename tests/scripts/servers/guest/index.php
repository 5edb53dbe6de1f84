<?php
// The shop. An order is stored three times: as a payment, an order and an upload.
$settings = parse_ini_file('/etc/shop.ini');
$payments = new PDO($settings['payments'], 'www-data');
$orders = new PDO($settings['orders'], 'www-data');

// As an application server, it believes the headers of the web server before it.
if (PHP_SAPI === 'cli-server') {
    $scheme = $_SERVER['HTTP_X_FORWARDED_PROTO'];
    $forwarded_for = explode(',', $_SERVER['HTTP_X_FORWARDED_FOR'] ?? '');
    $visitor = trim(end($forwarded_for));
} else {
    $scheme = isset($_SERVER['HTTPS']) ? 'https' : 'http';
    $visitor = $_SERVER['REMOTE_ADDR'];
}
$host = $_SERVER['HTTP_HOST'] ?? $_SERVER['SERVER_NAME'];
$page = $_GET['page'] ?? null;
$is_form = $_SERVER['REQUEST_METHOD'] === 'POST';

// Like Django, it refuses a form from another origin.
if ($is_form && $_SERVER['HTTP_ORIGIN'] !== "$scheme://$host") {
    http_response_code(403);
    exit;
}

// Like WordPress, it only lets people log in over HTTPS.
if ($page === 'login') {
    if ($scheme !== 'https') {
        header("Location: https://$host/?page=login");
    } elseif ($is_form) {
        setcookie('user', $_POST['user'], ['secure' => true]);
        header("Location: $scheme://$host/?page=account");
    }
    exit;
}
if ($page === 'account') {
    exit("{$_COOKIE['user']} on " . gethostname() . "\n");
}
if ($page === 'version') {
    exit(trim(file_get_contents(__DIR__ . '/version.html')) . ' on ' . gethostname() . "\n");
}
if ($page === 'address') {
    exit("$visitor on " . gethostname() . "\n");
}

if ($is_form) {
    $item = $_POST['item'];
    $payments->prepare('INSERT INTO payments (item) VALUES (?)')->execute([$item]);
    $orders->prepare('INSERT INTO orders (item) VALUES (?)')->execute([$item]);
    if (!move_uploaded_file($_FILES['photo']['tmp_name'], __DIR__ . "/uploads/$item")) {
        throw new Exception('cannot store the upload');
    }

    if ($settings['sessions'] === 'files') {
        session_start();
        $_SESSION['photo'] = file_get_contents(__DIR__ . "/uploads/$item");
    } else {
        setcookie('item', $item . '.' . hash_hmac('sha256', $item, $settings['key']));
    }
}

$list = match ($_GET['list'] ?? null) {
    'payments' => $payments->query('SELECT item FROM payments')->fetchAll(PDO::FETCH_COLUMN),
    'orders' => $orders->query('SELECT item FROM orders')->fetchAll(PDO::FETCH_COLUMN),
    'uploads' => array_map('basename', glob(__DIR__ . '/uploads/*')),
    null => null,
};
if ($list !== null) {
    exit(implode("\n", $list) . "\n");
}

echo "$scheme://$host on ", gethostname(), "\n";
