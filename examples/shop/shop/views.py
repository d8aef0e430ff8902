from decimal import Decimal

from django.contrib.auth import login
from django.contrib.auth.decorators import login_required
from django.contrib.auth.forms import AuthenticationForm, UserCreationForm
from django.contrib.auth.views import LoginView
from django.db import transaction
from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import get_object_or_404, redirect, render
from django.views.decorators.http import require_POST

from .experiments import client, get_visitor_id, record_refund, record_sign_up
from .models import Item, Order
from .products import PRODUCTS, Product

MAX_CART_ITEMS = 50  # The session must fit into a cookie.


def show_catalogue(request: HttpRequest) -> HttpResponse:
    visitor = get_visitor_id(request)
    treatment = client.treatment(visitor, "free_returns")
    client.expose(treatment)  # The banner is at the top of the page, so every visitor sees the treatment.
    return render(request, "shop/catalogue.html", {
        "show_banner": treatment.value("returns_banner", False),
        "show_delivery_time": client.flag(visitor, "delivery_time", False),
        "products": PRODUCTS,
        "treatment": treatment,
    })


@require_POST
def add_to_cart(request: HttpRequest, product: str) -> HttpResponse:
    if product not in PRODUCTS:
        raise Http404(f"The shop has no product {product}.")
    cart = request.session.get("cart", [])
    if len(cart) < MAX_CART_ITEMS:
        request.session["cart"] = [*cart, product]
        client.track(get_visitor_id(request), "add_to_cart", properties={"product": product})
    return redirect("cart")


def show_cart(request: HttpRequest) -> HttpResponse:
    products, total = read_cart(request)
    return render(request, "shop/cart.html", {"products": products, "total": total})


def read_cart(request: HttpRequest) -> tuple[list[Product], Decimal]:
    products = [PRODUCTS[key] for key in request.session.get("cart", []) if key in PRODUCTS]
    return products, sum((product.price for product in products), Decimal(0))


@require_POST
@login_required(redirect_field_name=None)
def place_order(request: HttpRequest) -> HttpResponse:
    products, total = read_cart(request)
    if not products:
        return redirect("cart")
    with transaction.atomic():  # The trigger records the purchase in this transaction.
        order = Order.objects.create(customer=request.user, total=total)
        Item.objects.bulk_create(Item(order=order, name=product.name, price=product.price) for product in products)
    del request.session["cart"]
    return redirect("orders")


@login_required
def show_orders(request: HttpRequest) -> HttpResponse:
    return render(request, "shop/orders.html", {"orders": request.user.orders.order_by("-placed_at").prefetch_related("items")})


@require_POST
@login_required(redirect_field_name=None)
def refund_item(request: HttpRequest, item_id: int) -> HttpResponse:
    with transaction.atomic():
        item = get_object_or_404(Item.objects.select_for_update(), id=item_id, order__customer=request.user)
        if not item.is_refunded:
            item.is_refunded = True
            item.save()
            record_refund(item)
    return redirect("orders")


def sign_up(request: HttpRequest) -> HttpResponse:
    if request.user.is_authenticated:  # The visitor ID already belongs to an account.
        return redirect("cart")
    form = UserCreationForm(request.POST or None)
    if not form.is_valid():
        return render(request, "shop/sign_up.html", {"form": form})
    with transaction.atomic():
        account = form.save()
        login(request, account)  # This call can empty the session, and so replace the visitor ID.
        record_sign_up(get_visitor_id(request), account.id)
    request.session["name"] = account.username
    return redirect("cart")


class SignInView(LoginView):
    template_name = "shop/sign_in.html"

    def form_valid(self, form: AuthenticationForm) -> HttpResponse:
        response = super().form_valid(form)
        account = form.get_user()
        client.queue_alias(get_visitor_id(self.request), account.id)  # This call does not wait for xpd.
        self.request.session["name"] = account.username
        return response
